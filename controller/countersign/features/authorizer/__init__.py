"""An authorization webhook that denies agents some requests that admission never sees.

`rule.py` says which requests those are, so start reading there. It has the rule in CEL and in
Python, one for each half of this package.

The operator publishes the API server's configuration (`operator_wiring.py`). `configuration.py`
renders it, with the CEL as match conditions, so that the API server asks only about requests that
may be denied. `files.py` keeps it in a ConfigMap, from which an administrator installs it.

The webhook answers the API server (`webhook_wiring.py`). `endpoint.py` receives a
SubjectAccessReview at /authorize, and `access_review.py` decodes it. `authorize.py` identifies the
requester, applies the Python rule, and records a denial in the decision log. The answer is a denial
or no opinion, and never an allow. `metrics.py` counts the answers.
"""
