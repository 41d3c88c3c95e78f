"""Derives object names for reviewers and agents.

Kubernetes allows only lower-case ASCII letters, digits, `-` and `.` in names.
"""

import re
from typing import Final

from countersign.api.usernames import casefold_username
from countersign.kube.errors import CountersignError

_LABEL: Final = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
# A DNS subdomain (RFC 1123), as the API server validates it.
_SUBDOMAIN: Final = re.compile(rf"{_LABEL}([.]{_LABEL})*", re.ASCII)
_MAX_NAME_LENGTH: Final = 253
# how many characters of an invalid name are kept when it is turned into a valid one
_READABLE_PREFIX_LENGTH: Final = 40
_REALM_SEPARATOR: Final = re.compile(r"[:/\\#|]+")
"""The end of a prefix that all usernames of one login have, such as oidc:alice or CORP\\alice."""


def derive_agent_name(name: str) -> str:
    """Convert the name that a user gave an agent into a valid name for its Kubernetes objects."""
    return _to_valid_resource_name(casefold_username(name), name, "bot")


def derive_reviewer_name(username: str) -> str:
    """Derive a Reviewer's name from a username: bob@example.com becomes bob."""
    person = casefold_username(username).partition("@")[0]
    return _to_valid_resource_name(_REALM_SEPARATOR.sub("-", person), username, "person")


def validate_namespace_name(name: str) -> str:
    """Return the name unchanged. Raises CountersignError if it is not a valid namespace name."""
    if not re.fullmatch(_LABEL, name, re.ASCII):
        raise CountersignError(
            f"{name!a} is not a valid namespace name: use lowercase letters and digits, with '-' only between them."
        )
    return name


def _to_valid_resource_name(preferred_name: str, original_name: str, fallback_prefix: str) -> str:
    """Return `preferred_name` if it is a valid Kubernetes name.

    Otherwise return its valid characters and a digest of `original_name`, so that two different
    names never collide.

    Raises CountersignError for an empty name.
    """
    if not original_name.strip():
        raise CountersignError(
            "The name is empty. Specify a name; in a script, check that the variable is set."
        )
    if _SUBDOMAIN.fullmatch(preferred_name) and len(preferred_name) <= _MAX_NAME_LENGTH:
        return preferred_name
    from hashlib import sha256  # noqa: PLC0415  # imported lazily: hashlib is slow to import, and few names need a hash

    readable = re.sub("[^a-z0-9]+", "-", preferred_name)[:_READABLE_PREFIX_LENGTH].strip("-")
    return f"{readable or fallback_prefix}-{sha256(casefold_username(original_name).encode()).hexdigest()[:8]}"
