"""Calls the API server with the user's own kubectl and credentials.

Start with `kubectl.py`. It starts a kubectl process for each call (`kubectl_process.py`), or sends
many requests through one `kubectl proxy` (`kubectl_proxy.py`). A failure becomes a Status
(`status.py`), which `kubectl_text.py` reads from kubectl's error text. `transient_errors.py` says
whether a retry may help, and `remedies.py` what the user can do. `paged_list.py` reads a large
collection page by page.

Three files each answer one question: which cluster kubectl uses (`current_context.py`), who may do
what there (`access.py`), and whether an agent's deletion requires approval (`dry_run_deletion.py`).
"""
