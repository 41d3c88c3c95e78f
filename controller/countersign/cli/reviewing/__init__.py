"""Helps a reviewer to vote on change requests.

`request_names.py` finds the change requests that the user means, and `ssh.py` signs with the user's
SSH key. `../commands/signing.py` shows what is signed, and submits the vote.
"""
