"""Checks for `doctor` that agents' objects get labelled.

The check creates a namespace as an agent in a dry run, and reads what the API server would store.
"""

import json
from collections.abc import Iterator, Sequence
from typing import Final

from countersign.api.names import ANNOTATION_CREATED_BY, LABEL_AGENT
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError
from countersign.cli.commands.doctor.setup import Finding, FindingState
from countersign.kube.document import JsonObject, get_string_map

_NAMESPACE: Final = "doctor-labelling-dry-run"
_CONSEQUENCE: Final = "Without the label, an agent needs an approval to delete its own work."


def check_agent_objects_get_labelled(
    cluster: KubectlClient, identities: Sequence[JsonObject], own_namespace: str
) -> Iterator[Finding]:
    """Yields a finding that says whether a namespace that an agent creates gets labelled.

    Yields nothing if there is no agent to impersonate, because the dry-run deletion check reports
    that case.
    """
    from countersign.api.v1alpha1 import parse_agent_identity  # noqa: PLC0415  # Imported lazily for a fast `--help`
    from countersign.cli.cluster.dry_run_deletion import (  # noqa: PLC0415  # Imported lazily: the schemas are slow to load, and `--help` does not need them
        build_impersonation_flags,
        list_impersonable_agents,
    )

    for agent, user in list_impersonable_agents(list(map(parse_agent_identity, identities)))[:1]:
        try:
            answer = cluster.run_text(
                "create",
                "namespace",
                _NAMESPACE,
                "--dry-run=server",
                "--output=json",
                *build_impersonation_flags(user),
            )
        except KubectlError as error:
            yield Finding(
                FindingState.CHECK,
                f"Labelling is not verified: a dry run that creates a namespace as the agent {agent} failed: {error}",
                f"create something as the agent, and look for the label {LABEL_AGENT}",
            )
            return
        metadata = json.loads(answer)["metadata"]
        label = get_string_map(metadata, "labels").get(LABEL_AGENT)
        if (
            label
            and get_string_map(metadata, "annotations").get(ANNOTATION_CREATED_BY) == user.username
        ):
            yield Finding(
                FindingState.OK,
                f"Agents' objects are labelled: a dry run as {agent} got {LABEL_AGENT}={label}.",
            )
        else:
            yield Finding(
                FindingState.CHECK,
                f"Agents' objects are NOT labelled: a dry run as {agent} lacked the label {LABEL_AGENT} "
                f"or the annotation {ANNOTATION_CREATED_BY}. {_CONSEQUENCE}",
                f"check that the webhook and the operator are running: kubectl -n {own_namespace} get pods; "
                f"kubectl -n {own_namespace} logs deployment/countersign-operator",
            )
