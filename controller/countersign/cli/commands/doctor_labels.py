"""`doctor`'s proof that agents' objects are labelled: it creates a namespace as an agent, by a dry
run, and reads what the API server would store.
"""

import json
from collections.abc import Iterator, Sequence
from typing import Final

from countersign.api.names import ANNOTATION_CREATED_BY, LABEL_AGENT
from countersign.cli.commands.doctor_setup import Finding, State
from countersign.cli.kubectl import Cluster, KubectlError
from countersign.kube.document import JsonObject, strings

_NAMESPACE: Final = "doctor-labelling-dry-run"
_CONSEQUENCE: Final = "Without the label, an agent needs an approval to delete its own work."


def check_labelling(
    cluster: Cluster, identities: Sequence[JsonObject], own_namespace: str
) -> Iterator[Finding]:
    """Nothing if there is no agent to try it with: the proof of the denial reports that."""
    from countersign.api.v1alpha1 import parse_agent_identity  # noqa: PLC0415  # as above
    from countersign.cli.dry_run_deletion import impersonation, triable_agents  # noqa: PLC0415  # `--help` does without the schemas, which take long to load

    for agent, user in triable_agents(list(map(parse_agent_identity, identities)))[:1]:
        try:
            answer = cluster.text(
                "create",
                "namespace",
                _NAMESPACE,
                "--dry-run=server",
                "--output=json",
                *impersonation(user),
            )
        except KubectlError as error:
            yield Finding(
                State.CHECK,
                f"Labelling is not verified: a dry run that creates a namespace as the agent {agent} failed: {error}",
                f"create something as the agent, and look for the label {LABEL_AGENT}",
            )
            return
        metadata = json.loads(answer)["metadata"]
        label = strings(metadata, "labels").get(LABEL_AGENT)
        if label and strings(metadata, "annotations").get(ANNOTATION_CREATED_BY) == user.username:
            yield Finding(
                State.OK,
                f"Agents' objects are labelled: a dry run as {agent} got {LABEL_AGENT}={label}.",
            )
        else:
            yield Finding(
                State.CHECK,
                f"Agents' objects are NOT labelled: a dry run as {agent} lacked the label {LABEL_AGENT} "
                f"or the annotation {ANNOTATION_CREATED_BY}. {_CONSEQUENCE}",
                f"check that the webhook and the operator are running: kubectl -n {own_namespace} get pods; "
                f"kubectl -n {own_namespace} logs deployment/countersign-operator",
            )
