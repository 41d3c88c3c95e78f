"""The commands `changes`, `undo`, `discard` and `unretain`."""
