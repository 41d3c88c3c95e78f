"""Decodes the files that people save, which PowerShell writes as UTF-16 or with a byte-order mark."""

import io
import json


def open_as_text(stream: io.BufferedReader) -> io.TextIOWrapper:
    """Invalid bytes become U+FFFD, so that the rest of the file can still be read."""
    encoding = json.detect_encoding(stream.peek(4))
    return io.TextIOWrapper(stream, encoding, errors="replace")
