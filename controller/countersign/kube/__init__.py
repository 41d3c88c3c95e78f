"""The Kubernetes client, and helpers for its JSON, CEL, times and durations.

This is the lowest layer: it imports no other package of ours. Start with `api.py`. It defines the
protocols `Api` and `Clock`, through which the processes in the cluster do their I/O, and the errors
of the API. `client.py` and `clock.py` implement the protocols, and `trust.py` has the TLS settings
of a connection. `errors.py` has the base of all our errors.

Objects travel as plain JSON. `document.py` parses it, reads fields from it, and renders the
canonical form from which digests are made. `owner_references.py` reads an object's owners.
`owner.py` builds the ownerReference that makes an object go when the chart is uninstalled.

`cel.py` builds CEL expressions as text. `terms.py` builds on it: each term is both a CEL expression
and a Python function, so that the API server and the webhook evaluate the same condition.

`times.py`, `durations.py` and `words.py` parse and format times, durations and lists of names.
`syntax.py` says which texts are valid names, and `encodings.py` turns files into text.
"""
