"""The checks of `add agent --account` and `--user`, for identities that somebody else set up."""

from collections.abc import Iterator

from countersign.api.names import GROUP, MANUAL
from countersign.api.views import read_agent
from countersign.cli.cluster.kubectl import KubectlClient, KubectlError
from countersign.cli.console.program_name import get_program_name
from countersign.cli.registering.apply import get_existing_object
from countersign.kube.document import JsonObject, get_mapping, get_name
from countersign.rbac.bypasses import BYPASSES


def may_apply_binding(cluster: KubectlClient, binding: JsonObject) -> bool:
    """Whether the binding exists already, or the user may create it. Raises KubectlError.

    A user with the role countersign-agent-owner may register agents, but may not bind roles.
    """
    try:
        if not get_existing_object(cluster, binding):
            cluster.try_creation(binding)
    except KubectlError as error:
        if not error.is_forbidden:
            raise
        return False
    return True


def list_registration_warnings(cluster: KubectlClient, manifest: JsonObject) -> Iterator[str]:
    """Yields warnings about an agent that was just registered. Raises KubectlError.

    It waits until the operator has checked the agent's permissions for bypasses. The operator
    writes the result into the condition Held.
    """
    identity = get_existing_object(cluster, manifest)
    if not read_agent(identity).is_shared:
        yield f"If other people can prompt this agent, run this command again with --shared. Otherwise they can approve their own requests: {MANUAL}agents/shared-agents.md"
    generation = get_mapping(identity, "metadata").get("generation")
    try:
        cluster.run_text(
            "wait",
            f'--for=jsonpath={{.status.conditions[?(@.type=="Held")].observedGeneration}}={generation}',
            f"agentidentities.{GROUP}/{get_name(identity)}",
            "--timeout=30s",
        )
    except KubectlError:
        yield f"Its permissions have not been checked for bypasses yet. Run: {get_program_name()} doctor"
        return
    indirect = {each.name for each in BYPASSES if not each.direct}
    agent = read_agent(get_existing_object(cluster, manifest))
    if direct := [each for each in agent.bypasses if each.name not in indirect]:
        yield f"This agent can bypass Countersign. For the remedies, run: {get_program_name()} posture"
        yield from (f"  {each.description}" for each in direct)
    elif agent.conditions.get("Held").status == "Unknown":
        yield agent.conditions.get("Held").message
