"""`python -m tests.fuzz.readers TARGET [libFuzzer's arguments]` runs atheris on one target, with
branch coverage of the package.
"""

import sys
from importlib import import_module

import atheris

from tests.fuzz.readers import TARGETS, trees


def _mutate(data: bytes, max_size: int, seed: int) -> bytes:
    """Mostly mutates the JSON tree, but mutates raw bytes often enough to try invalid JSON too."""
    tree = trees.mutate(data, max_size, seed) if seed % 4 else None
    mutated: bytes = atheris.Mutate(data, max_size) if tree is None else tree
    return mutated


def main() -> None:
    target = sys.argv[1] if len(sys.argv) > 1 else ""
    if target not in TARGETS:
        raise SystemExit(f"Name one of {', '.join(TARGETS)}.")
    with atheris.instrument_imports(include=["countersign"]):
        one = import_module(f"tests.fuzz.readers.{target}").one

    def call(data: bytes) -> None:
        one(data)

    atheris.Setup([sys.argv[0], *sys.argv[2:]], call, custom_mutator=_mutate)
    atheris.Fuzz()


main()
