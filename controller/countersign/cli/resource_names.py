"""Names of objects for people and agents: Kubernetes takes only small Latin letters, digits, `-`
and `.` there.
"""

import re
from typing import Final

from countersign.api.usernames import folded
from countersign.kube.errors import CountersignError

_LABEL: Final = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
# RFC 1123, as the API server checks it.
_SUBDOMAIN: Final = re.compile(rf"{_LABEL}([.]{_LABEL})*", re.ASCII)
_LONGEST: Final = 253
_READABLE: Final = 40  # characters of a name that cannot stay whole
_REALM: Final = re.compile(r"[:/\\#|]+")
"""The end of a prefix that all usernames of one login have, such as oidc:alice or CORP\\alice."""


def agent_name(name: str) -> str:
    """What somebody calls an agent, as the name of its objects."""
    return _resource_name(folded(name), name, "bot")


def reviewer_name(username: str) -> str:
    """bob@example.com is called bob."""
    person = folded(username).partition("@")[0]
    return _resource_name(_REALM.sub("-", person), username, "person")


def namespace_name(name: str) -> str:
    """The name, unchanged. Raises CountersignError if no namespace can have it."""
    if not re.fullmatch(_LABEL, name, re.ASCII):
        raise CountersignError(
            f"{name!a} is not a valid namespace name: use lowercase letters and digits, with '-' only between them."
        )
    return name


def _resource_name(wanted: str, whole: str, kind: str) -> str:
    """`wanted` if Kubernetes accepts it.

    Otherwise its accepted characters and a digest of the whole, so that two names never become one.

    Raises CountersignError for an empty name.
    """
    if not whole.strip():
        raise CountersignError(
            "The name is empty. Specify a name; in a script, check that the variable is set."
        )
    if _SUBDOMAIN.fullmatch(wanted) and len(wanted) <= _LONGEST:
        return wanted
    from hashlib import sha256  # noqa: PLC0415  # it takes long to load, and few names need it

    readable = re.sub("[^a-z0-9]+", "-", wanted)[:_READABLE].strip("-")
    return f"{readable or kind}-{sha256(folded(whole).encode()).hexdigest()[:8]}"
