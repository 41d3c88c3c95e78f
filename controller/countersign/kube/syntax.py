"""Says whether Kubernetes accepts a text as a name, or as a label's key.

Some fields that refer to these accept any text, such as the subjects of a RoleBinding.

https://kubernetes.io/docs/concepts/overview/working-with-objects/names/
"""

import re
from typing import Final

_DNS_LABEL: Final = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_NAMESPACE_NAME: Final = re.compile(rf"(?=.{{1,63}}$){_DNS_LABEL}")
_DNS_SUBDOMAIN: Final = re.compile(rf"(?=.{{1,253}}$){_DNS_LABEL}(\.{_DNS_LABEL})*")
_LABEL_NAME: Final = re.compile(r"[A-Za-z0-9]([-._A-Za-z0-9]{0,61}[A-Za-z0-9])?")


def is_namespace_name(text: str) -> bool:
    return bool(_NAMESPACE_NAME.fullmatch(text))


def is_dns_subdomain(text: str) -> bool:
    """Whether the text can be the name of a ServiceAccount, or the prefix of a label's key."""
    return bool(_DNS_SUBDOMAIN.fullmatch(text))


def is_label_key(text: str) -> bool:
    prefix, slash, name = text.rpartition("/")
    return bool(_LABEL_NAME.fullmatch(name)) and (not slash or is_dns_subdomain(prefix))
