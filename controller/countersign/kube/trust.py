"""The TLS verification settings for every connection to an API server."""

import ssl


def allow_legacy_ca_certificates(context: ssl.SSLContext) -> ssl.SSLContext:
    """Make the context also accept CA certificates without key identifiers, and return it.

    Python requires these identifiers, but the CAs of older clusters lack them.

    https://github.com/kubernetes-client/python/issues/2394
    """
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context
