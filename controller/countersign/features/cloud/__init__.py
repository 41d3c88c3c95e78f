"""Runs a command with cloud credentials once people have approved it.

The credentials are a token of a *cloud account*: a ServiceAccount that a cloud provider trusts, and
that a ProtectedEnvironment lists. This package is the plugin's side. The webhook's rule for such
tokens is in `agent_rules/cloud.py`.

`command.py` leads through `kubectl countersign cloud`, so start reading there:

1. `intent.py` derives what the command is going to change, which reviewers will see. For Terraform
   and OpenTofu, `plan_file.py` adds which state it works on.
2. `command.py` requests a token with that intent, and waits if the request requires approval.
3. `environment.py` builds the command's environment variables, with the token and without the
   user's own cloud credentials. On AWS, `aws.py` verifies the session that the token gets.
4. `command.py` runs the command, and renews the token meanwhile.

`add_account.py` registers a cloud account, and `checks.py` tells `doctor` about ServiceAccounts
that a cloud trusts, but that are not protected correctly.
"""
