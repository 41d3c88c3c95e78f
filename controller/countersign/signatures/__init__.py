"""Builds the text that a reviewer signs, and verifies SSH and passkey signatures.

Start with `statement.py`, which turns a change request into the statement to sign. The statement
includes the lines that describe the change, which `change_lines.py` formats. To approve several
change requests at once, a reviewer signs a list of their checksums (`statement_list.py`).

`ssh_signature.py` parses a signature, and verifies it over such a text. It uses `ssh_key.py` for
the public key, and `passkey.py` for what a browser wraps around the signed data. All three read
bytes with `ssh_wire.py`. If a signature does not match, `diagnosis.py` tells the reviewer why.

Whether the key is a reviewer's, and whether the approval counts, is decided elsewhere
(decision/votes.py, decision/quorum.py).
"""
