"""The flag `-o json|yaml`, which prints a command's result for programs."""

import argparse
import json
from typing import Final

from countersign.cli.console.manifest_yaml import to_yaml
from countersign.cli.console.terminal import write_utf8_output

FORMATS: Final = ("json", "yaml")


def add_output_flag(parser: argparse.ArgumentParser, output_description: str) -> None:
    """Add `-o`. `output_description` completes its help, such as "the findings"."""
    parser.add_argument(
        "-o",
        "--output",
        choices=FORMATS,
        type=str.lower,
        help=f"print {output_description} as JSON or YAML",
    )


def print_document(document: object, output_format: str) -> None:
    """Write the document to stdout in one of `FORMATS`."""
    as_json = json.dumps(document, indent=2) + "\n"
    # Converting through JSON guarantees that both formats contain the same data.
    write_utf8_output(as_json if output_format == "json" else to_yaml([json.loads(as_json)]))
