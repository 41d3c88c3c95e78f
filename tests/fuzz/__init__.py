"""Fuzz tests: the whole decision against an oracle, and the parsers of untrusted input.

`make fuzz` runs them, and docs/reference/decision-rules.md is the specification.

- `decision`: Hypothesis runs random cluster scenarios (machine.py). oracle.py checks each answer,
using no code of the core.

- `review`, `access`, `signature`, `key`: atheris (libFuzzer) feeds the parsers, and behind them the
real services with in-memory ports.

`python -m tests.fuzz review --seconds 60` fuzzes one target. Findings are stored in `.fuzz/`. Move
a failing input into corpus/TARGET under a descriptive name, and `make unit` replays it from then
on.
"""
