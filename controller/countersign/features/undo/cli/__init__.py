"""The commands `changes`, `undo` and `discard`."""
