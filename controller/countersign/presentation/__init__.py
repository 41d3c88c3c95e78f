"""What reviewers read about a change request, in the terminal, the web UI and notifications.

Nothing here calls the API server or prints. A ChangeRequest becomes text in three steps:

1. `request_view.py` parses it into a `RequestView`, which the other steps read.
2. Four files assess the view. `kinds.py` says what kind of change it is, `recoverability.py` what a
   deletion loses permanently, and `production.py` whether the target looks like production.
   `severity.py` ranks the request, and says whether the reviewer must type the target's name.
3. The text is built from the types in `text.py`, which each interface renders in its own way.
   `facts.py` lists the key facts of one request, and `details.py` and `timeline.py` add the rest.
   `summary.py` shortens a request to a row of a list, and `batches.py` describes several requests
   that one signature covers. They take their parts from `titles.py`, `warnings.py`, `contents.py`,
   `comments.py`, `cloud.py` and `change_requests.py`. `diff.py` splits a line of a change into its
   old and new value.

Much of the text comes from the requester. So the terminal and the web UI pass it through
`printable.py`, and notifications pass it through `markup.py`.

`approvals.py` serves the reviewer's answer: it renders the text to sign, and builds the Approval.
`rejections.py` says beforehand what a rejection would do.

Start reading at `list_key_facts_for_reviewer` in `facts.py`.
"""
