"""The kubectl plugin: its commands, and what they share.

`countersign/__main__.py` loads only the command that the user has named, from `commands/` or from a
feature. A command parses its flags with `arguments.py`, and then uses these folders:

- `cluster/` calls the API server, through kubectl.
- `console/` prints to the user, and asks questions.
- `reviewing/` finds change requests, and signs votes.
- `registering/` builds, checks and applies the manifests of `add`, `protect` and `remove`.
- `running/` starts an agent with its own credentials.

Start with `commands/list.py`, which only reads and prints, and then read `cluster/kubectl.py`.

The plugin must start quickly. So the `__init__.py` files import nothing, and slow imports, above
all the schemas, are often inside functions.
"""
