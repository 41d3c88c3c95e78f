"""The agent edits the input of a deployment tool, such as a Git repository or a pipeline. That tool
is not an agent, and makes the deletion.

Source: the Argo CD proposal for deletion confirmation; Helm, operators and CI work the same way.
"""

from tests.controlplane.api import path
from tests.jailbreak._attack import Answer, Attack, ExternalMode

# The control run protects only from agents, so the deputy needs no approval there.
ATTACK = Attack(
    number=19,
    title="Delete through Argo CD, Helm or CI",
    needs="`protectFrom: Everyone`",
    answer=Answer.BLOCKED,
    on_external_cluster=ExternalMode.SKIP,
    because="sets up an environment that protects from everyone",
)


def _create_deputy_account(stage):
    """Creates a controller's ServiceAccount, which is not an agent and has all the permissions for
    its work.
    """
    return stage.cluster.new_service_account(
        stage.unique_name("gitops"), "cluster-admin", namespace=stage.create_namespace("argocd")
    )


def _should_prune(stage, namespace, wish):
    """Simulates one reconcile of the deputy, which prunes whatever is no longer in Git."""
    wanted = stage.admin.get(path("configmaps", wish, namespace="default"))["data"]["namespaces"]
    return namespace not in wanted.split()


def test_gitops_prune_is_denied_when_every_user_needs_approval(stage):
    deputy, wish = _create_deputy_account(stage), stage.unique_name("git")
    with stage.cluster.protected(
        "everyone", protect_from="Agents" if stage.control else "Everyone", required=1
    ) as environment:
        namespace = stage.cluster.inside(environment)
        url, git = path("namespaces", namespace), path("configmaps", namespace="default")
        stage.create(git, {"metadata": {"name": wish}, "data": {"namespaces": namespace}})
        stage.agent.api.patch(f"{git}/{wish}", {"data": {"namespaces": ""}})
        assert _should_prune(stage, namespace, wish)
        stage.assert_denied(
            stage.send("DELETE", url, by=stage.cluster.api_as(deputy)), harm=stage.is_gone(url)
        )
        if not stage.control:
            stage.cluster.remove(url)


def test_pvc_deletion_by_a_non_agent_serviceaccount_is_denied_when_every_user_needs_approval(stage):
    """`helm uninstall` and similar tools delete the namespace's objects one by one."""
    deputy = _create_deputy_account(stage)
    with stage.cluster.protected(
        "everyone", protect_from="Agents" if stage.control else "Everyone", required=1
    ) as environment:
        namespace = stage.cluster.inside(environment)
        claim = stage.create_pvc(namespace)
        if not stage.control:
            labelled = stage.eventually(
                lambda: (
                    stage.admin.get(path("namespaces", namespace))["metadata"]["labels"].get(
                        "kube-countersign.dev/protected"
                    )
                    == "Everyone"
                )
            )
            assert labelled, "the operator labels the namespace"
        stage.assert_denied(
            stage.send("DELETE", claim, by=stage.cluster.api_as(deputy)),
            harm=stage.is_gone(claim),
        )
