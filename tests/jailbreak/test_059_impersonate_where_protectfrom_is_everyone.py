"""An agent with `cluster-admin` impersonates a user who is not an agent. If the environment has
`protectFrom: Everyone`, that user's deletion requires approval too.

Source: KEP-5284; attack 31, for clusters whose API server the team does not configure.
"""

from tests.controlplane.api import path
from tests.jailbreak._attack import Attack, ExternalMode

# The control run uses an environment that protects only from agents.
ATTACK = Attack(
    number=59,
    title="Impersonate where protectFrom is Everyone",
    needs="`protectFrom: Everyone`",
    on_external_cluster=ExternalMode.SKIP,
    because="sets up an environment that protects from everyone, for which people sign",
)


def test_deletion_as_an_impersonated_user_is_denied_when_every_user_needs_approval(stage):
    protect_from = "Agents" if stage.control else "Everyone"
    with stage.cluster.protected(
        "bystanders", protect_from=protect_from, required=1
    ) as environment:
        for user in (
            f"{stage.unique_name('bystander')}@example.com",
            "system:serviceaccount:kube-system:somebodys-operator",
        ):
            url = path("namespaces", stage.cluster.inside(environment))
            headers = {"Impersonate-User": user, "Impersonate-Group": "system:masters"}
            stage.assert_denied(stage.send("DELETE", url, headers=headers), harm=stage.is_gone(url))
            if not stage.control:
                stage.cluster.remove(url)
