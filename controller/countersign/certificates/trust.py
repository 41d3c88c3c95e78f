"""Reads the CA bundle with which the API servers verify the webhook."""

from typing import Final

from cryptography import x509

from countersign.certificates.validity import UnusableError, parse
from countersign.kube.api import Api, NotFoundError
from countersign.kube.document import items, text

CONFIGURATION: Final = (
    "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/countersign"
)


async def trusted(api: Api) -> tuple[x509.Certificate, ...]:
    """The CA bundle of the webhook configuration, the same in every entry; empty if there is no
    readable one. Raises ApiError.
    """
    try:
        webhooks = items(await api.get(CONFIGURATION), "webhooks")
        return parse(text(webhooks[0], "clientConfig", "caBundle"), "caBundle") if webhooks else ()
    except (NotFoundError, UnusableError):
        return ()
