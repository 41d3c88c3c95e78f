"""The kubectl plugin: its commands, and its access to kubectl, SSH keys and the terminal.

`countersign/__main__.py` loads only the command that the user has named, from `commands/` or from a
feature. The files here are what those commands share. A command parses its flags with
`arguments.py`, calls the API server through `kubectl.py`, and prints through `terminal.py`. Start
with `commands/list.py`, which does just that, and then read `kubectl.py`.

- The cluster. `kubectl.py` starts a kubectl process for each call (`kubectl_process.py`), or sends
  many requests through one `kubectl proxy` (`kubectl_proxy.py`). A failure becomes a Status
  (`status.py`), which `kubectl_text.py` reads from kubectl's error text. `transient_errors.py` says
  whether a retry may help, and `remedies.py` what the user can do.
- Output. `terminal.py` makes untrusted text harmless, `layout.py` fits facts and tables into the
  terminal's width, and `output.py` prints JSON or YAML for programs.
- Reviewing. `request_names.py` finds the change requests that the user means, and `ssh.py` signs.
- Registering. `agent_setup.py` builds an agent's manifests, `public_keys.py` loads a reviewer's
  keys, and `people_file.py` reads a list of usernames. `accounts.py`, `ci_users.py`,
  `existing_account.py` and `read_access.py` check for mistakes. `apply.py` then shows the
  manifests, asks, and applies them. `removal.py` plans the reverse.
- Running an agent. `agent_token.py` requests its token, `agent_kubeconfig.py` builds its
  kubeconfig, `impersonation.py` checks that it cannot act as another user, and `child_process.py`
  starts it.
- Checking a cluster. `dry_run_deletion.py` proves that an agent's deletion requires approval, and
  `access.py` reads who may do what. `write_access_gaps.py` finds the bypasses of `agentWrites`.

The plugin must start quickly, so slow imports, above all the schemas, are often inside functions.
"""
