"""What reviewers sign and read of the volume mounts of a pod with several containers."""

from countersign.agent_rules.acts import extract_workload_fields_to_sign
from countersign.agent_rules.rule import RuleContext
from countersign.decision.identify import Agent
from countersign.decision.request import Operation
from countersign.rbac.privileged_accounts import BASELINE_PRIVILEGED_ACCOUNTS
from tests.support.objects import KIRO, build_snapshot, build_user_info
from tests.support.world import InMemoryCluster


def test_container_without_mounts_keeps_its_place_in_the_signature_and_gets_no_line():
    spec = {
        "containers": [
            {"image": "proxy"},
            {"image": "app", "volumeMounts": [{"name": "scripts", "mountPath": "/bin"}]},
        ],
        "volumes": [{"name": "scripts", "configMap": {"name": "tools"}}],
    }
    request = InMemoryCluster().build_admission_request(
        build_user_info(KIRO), Operation.CREATE, "pods", "web", namespace="shop", new={"spec": spec}
    )
    agent = Agent(KIRO, ("kiro",), ("alice",), KIRO)
    context = RuleContext(request, agent, build_snapshot(), BASELINE_PRIVILEGED_ACCOUNTS)

    signed, lines = extract_workload_fields_to_sign(context)

    assert signed["mounts"] == [[], [[{"mountPath": "/bin"}, {"configMap": {"name": "tools"}}]]]
    assert [line for line in lines if line.startswith("mounts")] == ['mounts: ["/bin"]']
