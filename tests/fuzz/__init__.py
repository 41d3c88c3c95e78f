"""What chance finds: the whole decision against an oracle, and the readers of what strangers send.

`make fuzz` runs it, docs/rules.md is its law.

- `decision`: hypothesis plays random lives of a cluster (machine.py). oracle.py judges each answer,
  without a line of the core.
- `review`, `access`, `signature`, `key`: atheris (libFuzzer) feeds the readers, and behind them the
  real services over ports in memory.

`python -m tests.fuzz review --seconds 60` fuzzes one. What it finds lies in `.fuzz/`. Move an input
that broke something into corpus/TARGET, under a name that says what it is: `make unit` reads it
from then on.
"""
