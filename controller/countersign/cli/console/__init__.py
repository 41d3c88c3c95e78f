"""Prints to the user, and asks questions. It never calls the API server.

Start with `terminal.py`, which makes untrusted text harmless. `layout.py` fits facts and tables
into the terminal's width, and `output.py` prints JSON or YAML for programs. `confirmation.py` asks
before a change, `progress.py` shows what a slow command is doing, and `interrupts.py` handles
Ctrl-C.

The other files each format one thing: a command to paste (`printed_commands.py`,
`program_name.py`), a manifest (`manifest_lines.py`, `manifest_yaml.py`), or the agents that have
write access (`open_access.py`).
"""
