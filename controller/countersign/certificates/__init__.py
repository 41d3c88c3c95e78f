"""Issues, validates and serves the webhook's TLS certificate.

The certificate gets from its issuer to the webhook through one Secret:

1. In the operator, `authority.py` issues it and renews it, unless an external issuer does.
2. operator/certificate.py adds its CA to the CA bundle of the webhook configuration.
3. In each webhook replica, `serving.py` reads the Secret, and serves the new certificate once the
   API servers have had time to learn of its CA.

All three use `validity.py`, which checks a certificate as an API server does, without I/O. Start
with operator/certificate.py, which explains the order of a rotation.
"""
