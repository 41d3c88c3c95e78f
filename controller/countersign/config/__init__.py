"""The settings of a process, and the API client that they describe.

Start with `settings.py`. When a pod's process starts, app/commands.py calls its `load_settings`,
which parses the COUNTERSIGN_* environment variables into one frozen `Settings`. The wiring in app/
and in the features passes the values on to the parts that need them.

`client.py` builds the process's Kubernetes API client from those settings. It also has the
package's version, which that client sends in its user agent.
"""
