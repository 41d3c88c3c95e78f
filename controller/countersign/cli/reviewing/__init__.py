"""Helps a reviewer to vote on change requests.

`../commands/signing.py` takes the steps in this order. `request_names.py` finds the change requests
that the user means, and `questions.py` asks which of them to approve. `submission.py` signs the
vote with the user's SSH key (`ssh.py`), and submits it.
"""
