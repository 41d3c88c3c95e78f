"""Parses our five v1alpha1 custom resources, and Namespaces, from JSON into the core types.

Each resource has a file with its pydantic models, its `Kind`, from which api/crds.py generates the
CRD, and a `parse_*` function that returns a type of api/types.py:

- `agent_identity.py`, `reviewer.py` and `protected_environment.py` define the configuration.
  `cloud.py` has the model of an environment's cloud accounts.
- `change_request.py` and `approval.py` define the records. `deletion_status.py` has the parts of a
  ChangeRequest's status that describe a deletion.

`base.py` has what they share, and parses Namespaces. Start with `approval.py`, a short example.

Every `parse_*` function raises MalformedObjectError.
"""

from countersign.api.v1alpha1.agent_identity import AGENT_IDENTITY, parse_agent_identity
from countersign.api.v1alpha1.approval import APPROVAL, parse_approval
from countersign.api.v1alpha1.base import Kind, parse_meta, parse_namespace
from countersign.api.v1alpha1.change_request import (
    CHANGE_REQUEST,
    parse_change_request,
    render_change_request,
)
from countersign.api.v1alpha1.protected_environment import (
    PROTECTED_ENVIRONMENT,
    parse_environment,
)
from countersign.api.v1alpha1.reviewer import REVIEWER, parse_reviewer
from countersign.kube.errors import MalformedObjectError

KINDS: tuple[Kind, ...] = (
    AGENT_IDENTITY,
    REVIEWER,
    PROTECTED_ENVIRONMENT,
    CHANGE_REQUEST,
    APPROVAL,
)

__all__ = [
    "AGENT_IDENTITY",
    "APPROVAL",
    "CHANGE_REQUEST",
    "KINDS",
    "PROTECTED_ENVIRONMENT",
    "REVIEWER",
    "Kind",
    "MalformedObjectError",
    "parse_agent_identity",
    "parse_approval",
    "parse_change_request",
    "parse_environment",
    "parse_meta",
    "parse_namespace",
    "parse_reviewer",
    "render_change_request",
]
