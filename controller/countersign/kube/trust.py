"""Which certificates of an API server we accept: one rule for every connection to it."""

import ssl


def with_older_authorities(context: ssl.SSLContext) -> ssl.SSLContext:
    """The same context, which now also accepts authorities without key identifiers.

    Python 3.13 and newer require these, but older clusters lack them.

    https://github.com/kubernetes-client/python/issues/2394
    """
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context
