"""The TLS verification settings for every connection to an API server or a cloud."""

import ssl


def allow_legacy_ca_certificates(context: ssl.SSLContext) -> ssl.SSLContext:
    """Make the context also accept CA certificates that deviate from RFC 5280, and return it.

    The CAs of older clusters lack key identifiers, and those of many company proxies do not mark
    their basic constraints as critical. Python requires both.

    https://github.com/kubernetes-client/python/issues/2394
    """
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context
