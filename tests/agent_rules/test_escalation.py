"""What the rules say to an agent that would become somebody stronger, and that they say nothing to
anybody else.
"""

from dataclasses import replace

import pytest

from countersign.agent_rules.rule import Known
from countersign.api.names import GROUP
from countersign.api.types import Mode
from countersign.rbac.privileged_accounts import AT_LEAST, EVERY, KUBE_SYSTEM
from tests.agent_rules._escalating import ALL, STRENGTH, ask, is_refused, passes
from tests.policies import _hardened as hardened
from tests.policies._hardened import DEFAULT, IDENTITIES, SITE, deployment, thing
from tests.policies._hardened import ask as asking
from tests.support.admission import refusals
from tests.support.agent_rules import guards
from tests.support.cel import evaluate

RBAC, CERTIFICATES = "rbac.authorization.k8s.io", "certificates.k8s.io"


class TestCredentials:
    def test_tokens_of_stronger_accounts(self):
        def token(name, place="shop"):
            return ask("CREATE", "serviceaccounts/token", thing(spec={}), name=name, place=place)

        is_refused(token("known"), "ServiceAccount")
        is_refused(token("any", "ops"), "ServiceAccount")
        is_refused(token("namespace-controller", KUBE_SYSTEM), "ServiceAccount")
        passes(token("builder"))
        passes(token("kiro", "agents"))

    def test_token_secrets(self):
        def secret(account, kind="kubernetes.io/service-account-token"):
            body = thing(type=kind)
            return {
                **body,
                "metadata": {
                    **body["metadata"],
                    "annotations": {"kubernetes.io/service-account.name": account},
                },
            }

        is_refused(ask("CREATE", "secrets", secret("known")), "ServiceAccount")
        is_refused(ask("UPDATE", "secrets", secret("known"), secret("known")), "ServiceAccount")
        for old, new in (("known", "other"), ("other", "known")):
            is_refused(ask("UPDATE", "secrets", secret(new), secret(old)), "ServiceAccount")
        passes(ask("CREATE", "secrets", secret("other")))
        passes(ask("CREATE", "secrets", secret("known", "Opaque")))
        passes(ask("CREATE", "secrets", thing()))
        is_refused(
            ask(
                "CREATE", "secrets", thing(type="bootstrap.kubernetes.io/token"), place=KUBE_SYSTEM
            ),
            "join the cluster",
        )

    @pytest.mark.parametrize(
        "signer",
        ["kubernetes.io/kube-apiserver-client", "kubernetes.io/kube-apiserver-client-kubelet"],
    )
    def test_certificates(self, signer):
        about = {"group": CERTIFICATES, "place": ""}
        is_refused(
            ask(
                "CREATE", "certificatesigningrequests", thing(spec={"signerName": signer}), **about
            ),
            "certificates",
        )
        passes(
            ask(
                "CREATE",
                "certificatesigningrequests",
                thing(spec={"signerName": "example.com/shop"}),
                **about,
            )
        )
        for part in ("approval", "status"):
            is_refused(
                ask(
                    "UPDATE",
                    f"certificatesigningrequests/{part}",
                    thing(spec={}),
                    thing(spec={}),
                    **about,
                ),
                "approve",
            )

    @pytest.mark.parametrize("way", ["pods/exec", "pods/attach"])
    def test_entering_pods_where_an_account_lives_that_reaches_out(self, way):
        is_refused(ask("CONNECT", way, {}, name="web-1", place="ops"), "may not exec into pods")
        is_refused(ask("CONNECT", way, {}, name="web-1", place=KUBE_SYSTEM), "Waits for signatures")
        passes(ask("CONNECT", way, {}, name="web-1"))

    def test_ports_are_nobodys_account_but_for_the_control_planes(self):
        for name in (
            "etcd-node-1",
            "kube-apiserver-node-1",
            "kube-controller-manager-node-1",
            "kube-scheduler-node-1",
        ):
            is_refused(
                ask("CONNECT", "pods/portforward", {}, name=name, place=KUBE_SYSTEM),
                "control plane",
            )
        passes(ask("CONNECT", "pods/portforward", {}, name="hubble-ui-1", place=KUBE_SYSTEM))
        passes(ask("CONNECT", "pods/portforward", {}, name="grafana-1", place="ops"))

    def test_a_nodes_kubelet(self):
        is_refused(ask("CONNECT", "nodes/proxy", {}, place=""), "kubelet")

    def test_who_is_who_in_the_cloud(self):
        def mapped(name, place=KUBE_SYSTEM):
            return ask("UPDATE", "configmaps", thing(name), thing(name), name=name, place=place)

        is_refused(mapped("aws-auth"), "which grant identities")
        passes(mapped("aws-auth", "shop"))
        passes(mapped("coredns"))
        is_refused(
            ask("DELETE", "configmaps", old=thing("aws-auth"), name="aws-auth", place=KUBE_SYSTEM),
            "which grant identities",
        )
        passes(ask("DELETE", "configmaps", old=thing("coredns"), name="coredns", place=KUBE_SYSTEM))
        is_refused(
            ask("DELETE", "configmaps", old=thing("aws-auth"), name="", place=KUBE_SYSTEM),
            "which grant identities",
        )  # a deletecollection
        passes(ask("DELETE", "configmaps", old=thing("coredns"), name="", place=KUBE_SYSTEM))

    def test_a_folder_of_a_node(self):
        for source in ("hostPath", "local"):
            is_refused(
                ask("CREATE", "persistentvolumes", thing(spec={source: {"path": "/"}}), place=""),
                "on a node's own file system",
            )
        passes(
            ask(
                "CREATE",
                "persistentvolumes",
                thing(spec={"csi": {}, "persistentVolumeReclaimPolicy": "Retain"}),
                place="",
            )
        )


HOSTILE = {
    "hostPID": {"hostPID": True},
    "hostNetwork": {"hostNetwork": True},
    "hostIPC": {"hostIPC": True},
    "hostPath": {"volumes": [{"name": "v", "hostPath": {"path": "/"}}]},
    "privileged": {"containers": [{"name": "a", "securityContext": {"privileged": True}}]},
    "privileged before": {
        "initContainers": [{"name": "a", "securityContext": {"privileged": True}}]
    },
    "privileged beside": {
        "ephemeralContainers": [{"name": "a", "securityContext": {"privileged": True}}]
    },
    "capabilities": {
        "containers": [
            {"name": "a", "securityContext": {"capabilities": {"add": ["CHOWN", "SYS_ADMIN"]}}}
        ]
    },
    "unmasked": {"containers": [{"name": "a", "securityContext": {"procMount": "Unmasked"}}]},
    "windows": {"securityContext": {"windowsOptions": {"hostProcess": True}}},
}


class TestNodes:
    @pytest.mark.parametrize("pod", HOSTILE.values(), ids=HOSTILE)
    def test_pods_that_reach_into_their_node(self, pod):
        is_refused(ask("CREATE", "pods", thing(spec={"containers": [], **pod})), "host access")
        is_refused(ask("CREATE", "deployments", deployment(**pod), group="apps"), "host access")
        scaled = ask(
            "UPDATE", "deployments", deployment(1, **pod), deployment(2, **pod), group="apps"
        )
        passes(scaled)
        is_refused(ask("CONNECT", "pods/exec", {}, read=thing(spec=pod)), "have host access")

    def test_a_debugging_container_that_does(self):
        before = thing(spec={"containers": []})
        after = thing(
            spec={
                "containers": [],
                "ephemeralContainers": [{"name": "a", "securityContext": {"privileged": True}}],
            }
        )
        is_refused(ask("UPDATE", "pods/ephemeralcontainers", after, before), "host access")

    def test_ordinary_ones_do_not(self):
        context = {
            "privileged": False,
            "capabilities": {"drop": ["ALL"], "add": ["NET_BIND_SERVICE", "NET_ADMIN"]},
        }
        volumes = [{"name": "v", "emptyDir": {}}, {"name": "c", "configMap": {"name": "c"}}]
        pod = {"containers": [{"name": "a", "securityContext": context}], "volumes": volumes}
        passes(ask("CREATE", "pods", thing(spec=pod)))
        passes(ask("CONNECT", "pods/exec", {}, read=thing(spec=pod)))


STRONG = {
    "deletes claims": ("", "persistentvolumeclaims", "delete"),
    "deletes namespaces": ("", "namespaces", "delete"),
    "impersonates": ("", "users", "impersonate"),
    "runs pods": ("", "pods", "create"),
    "makes tokens": ("", "serviceaccounts/token", "create"),
    "binds": (RBAC, "clusterroles", "bind"),
    "weakens": (GROUP, "protectedenvironments", "delete"),
    "registers": (GROUP, "reviewers", "create"),
    "mutates": ("admissionregistration.k8s.io", "mutatingwebhookconfigurations", "create"),
    "cannot be told": ("", "secrets", "?"),
}


CARRIERS = {
    "pods": ("", lambda pod: thing(spec=pod)),
    "podtemplates": ("", lambda pod: thing(template={"spec": pod})),
    "replicationcontrollers": ("", lambda pod: thing(spec={"template": {"spec": pod}})),
    "deployments": ("apps", lambda pod: thing(spec={"template": {"spec": pod}})),
    "statefulsets": ("apps", lambda pod: thing(spec={"template": {"spec": pod}})),
    "daemonsets": ("apps", lambda pod: thing(spec={"template": {"spec": pod}})),
    "replicasets": ("apps", lambda pod: thing(spec={"template": {"spec": pod}})),
    "jobs": ("batch", lambda pod: thing(spec={"template": {"spec": pod}})),
    "cronjobs": (
        "batch",
        lambda pod: thing(spec={"jobTemplate": {"spec": {"template": {"spec": pod}}}}),
    ),
    "taskruns": (
        "tekton.dev",
        lambda pod: thing(spec={"serviceAccountName": pod["serviceAccountName"]}),
    ),
    "rollouts": ("argoproj.io", lambda pod: thing(spec={"template": {"spec": pod}})),
    "services": (
        "serving.knative.dev",
        lambda pod: thing(
            spec={"template": {"spec": {"serviceAccount": pod["serviceAccountName"]}}}
        ),
    ),
}


class TestAccounts:
    @pytest.mark.parametrize("right", STRONG.values(), ids=STRONG)
    def test_a_stronger_account_runs_nothing_of_an_agents(self, right):
        """The webhook asks for each usual right, also if its memory does not have the account
        yet.
        """
        for body in (deployment(serviceAccountName="strong"), deployment()):
            assert "may not run workloads as" in ALL.answer(
                ask("CREATE", "deployments", body, group="apps", rights=frozenset({right}))
            )

    @pytest.mark.parametrize("resource", CARRIERS)
    def test_whatever_carries_the_pod(self, resource):
        group, carrier = CARRIERS[resource]
        body = carrier({"serviceAccountName": "strong", "containers": []})
        rights = frozenset({STRONG["deletes claims"]})
        is_refused(ask("CREATE", resource, body, group=group, rights=rights), "ServiceAccount")
        passes(
            ask(
                "CREATE",
                resource,
                body,
                group=group,
                rights=frozenset({("", "configmaps", "delete")}),
            )
        )
        passes(
            ask(
                "UPDATE",
                resource,
                {**body, "metadata": {"name": "x", "labels": {"a": "b"}}},
                body,
                group=group,
                rights=rights,
            )
        )

    def test_what_runs_already_may_be_scaled_and_restarted_but_not_rewritten(self):
        rights = frozenset({STRONG["deletes claims"]})
        before = deployment(3, serviceAccountName="strong")
        passes(
            ask(
                "UPDATE",
                "deployments",
                deployment(1, serviceAccountName="strong"),
                before,
                group="apps",
                rights=rights,
            )
        )
        other = deployment(
            3, serviceAccountName="strong", containers=[{"name": "a", "image": "evil"}]
        )
        is_refused(
            ask("UPDATE", "deployments", other, before, group="apps", rights=rights),
            "ServiceAccount",
        )

    def test_annotations_by_which_a_webhook_adds_a_program(self):
        def annotated(key):
            before, after = (deployment(serviceAccountName="known") for _ in range(2))
            after["spec"]["template"]["metadata"] = {"annotations": {key: "x"}}
            return ask("UPDATE", "deployments", after, before, group="apps")

        is_refused(annotated("sidecar.istio.io/proxyImage"), "ServiceAccount")
        passes(annotated("kubectl.kubernetes.io/restartedAt"))

    def test_a_custom_kind_without_an_account_runs_as_default(self):
        is_refused(
            ask("CREATE", "rollouts", deployment(), group="argoproj.io", place="ops"),
            "ServiceAccount default",
        )
        passes(ask("CREATE", "rollouts", deployment(), group="argoproj.io"))

    def test_a_container_put_into_a_running_pod(self):
        before = thing(spec={"serviceAccountName": "strong", "containers": []})
        after = thing(
            spec={**before["spec"], "ephemeralContainers": [{"name": "debug", "image": "x"}]}
        )
        is_refused(
            ask(
                "UPDATE",
                "pods/ephemeralcontainers",
                after,
                before,
                rights=frozenset({STRONG["deletes claims"]}),
            ),
            "ServiceAccount",
        )

    def test_an_agents_own_account_may_hold_what_it_holds(self):
        body = deployment(serviceAccountName="kiro")
        passes(
            ask(
                "CREATE",
                "deployments",
                body,
                group="apps",
                place="agents",
                rights=frozenset(STRONG.values()),
            )
        )

    def test_another_agents_account_is_no_stronger_one_but_another_agent(self):
        body = deployment(serviceAccountName="anyone")
        [said] = refusals(
            ALL,
            ask(
                "CREATE",
                "deployments",
                body,
                group="apps",
                place="robots",
                rights=frozenset(STRONG.values()),
            ),
        )
        assert "as another agent" in said

    def test_one_that_the_operator_has_found(self):
        """By rights in other namespaces, or rarer ones, which the authorizer is not asked about."""
        is_refused(
            ask("CREATE", "pods", thing(spec={"serviceAccountName": "known", "containers": []})),
            "ServiceAccount",
        )
        is_refused(
            ask(
                "CREATE",
                "pods",
                thing(spec={"serviceAccountName": "any", "containers": []}),
                place="ops",
            ),
            "ServiceAccount",
        )

    def test_where_nothing_is_enforced_yet_agents_are_only_warned(self):
        built = guards(SITE, IDENTITIES, (replace(DEFAULT, mode=Mode.AUDIT),), strength=STRENGTH)
        assert (
            refusals(
                built,
                ask("CREATE", "deployments", deployment(serviceAccountName="known"), group="apps"),
            )
            == []
        )
        assert refusals(
            built, ask("UPDATE", "deployments/status", deployment(), deployment(), group="apps")
        )


LETTERS = 1000
KNOWN = Known(AT_LEAST, (), (), LETTERS)


class TestManyNames:
    def test_too_many_make_it_wider_never_narrower(self):
        def found(names, home, name):
            return bool(
                evaluate(KNOWN.among(names, "name"), request={"namespace": home}, name=name)
            )

        few = {("a", "x"), ("b", "*")}
        assert [found(few, *each) for each in (("a", "x"), ("b", "y"), ("a", "y"), ("c", "x"))] == [
            True,
            True,
            False,
            False,
        ]
        many = {(f"team-{number}", "deployer") for number in range(LETTERS // 10)}
        assert [
            found(many, *each)
            for each in (("team-1", "deployer"), ("other", "deployer"), ("team-1", "app"))
        ] == [True, True, False]
        too_many = {(f"team-{number}", f"deployer-{number}") for number in range(LETTERS // 10)}
        assert found(too_many, "other", "app")
        assert found({EVERY}, "other", "app")

    def test_namespaces(self):
        assert not evaluate(KNOWN.one_of({"a", "b"}, "text"), text="c")
        for names in ({"a", "*"}, {f"team-{number}" for number in range(LETTERS // 5)}):
            assert evaluate(KNOWN.one_of(names, "text"), text="c")


def rule(group, resource, *verbs):
    return {"apiGroups": [group], "resources": [resource], "verbs": list(verbs)}


ORDINARY = [
    rule("", "configmaps", "get", "list", "watch", "update"),
    rule("coordination.k8s.io", "leases", "*"),
    rule("", "events", "create"),
]


DANGEROUS = {
    "all": rule("*", "*", "*"),
    "all of core": rule("", "*", "delete"),
    "claims": rule("", "persistentvolumeclaims", "get", "delete"),
    "every token": rule("", "*/token", "create"),
    "tokens": rule("", "serviceaccounts/token", "create"),
    "bind": rule(RBAC, "roles", "bind"),
    "escalate": rule("*", "clusterroles", "escalate"),
    "a new way to impersonate": rule(RBAC, "anything", "impersonate-on:user-info:delete"),
    "pods": rule("", "pods", "create"),
    "named": {**rule("", "namespaces", "delete"), "resourceNames": ["shop"]},
}


def role(*rules, name="r", **metadata):
    return {"metadata": {"name": name, **metadata}, "rules": list(rules)}


def binding(kind, name, *subjects):
    return {
        "metadata": {"name": "b"},
        "roleRef": {"kind": kind, "name": name},
        "subjects": list(subjects),
    }


ROLES = {"strong": role(DANGEROUS["claims"]), "runs": role(DANGEROUS["pods"])}
APP = {"kind": "ServiceAccount", "name": "app", "namespace": "shop"}
KIROS = {"kind": "ServiceAccount", "name": "kiro", "namespace": "agents"}
EVERYBODY = {"kind": "Group", "name": "system:authenticated"}


class TestRights:
    @pytest.mark.parametrize("resource", ["roles", "clusterroles"])
    @pytest.mark.parametrize("given", DANGEROUS.values(), ids=DANGEROUS)
    def test_roles_that_give_too_much(self, resource, given):
        is_refused(ask("CREATE", resource, role(*ORDINARY, given), group=RBAC), "permissions")
        is_refused(ask("UPDATE", resource, role(given), role(*ORDINARY), group=RBAC), "permissions")
        is_refused(
            ask("UPDATE", resource, role(given, labels={"gather": "me"}), role(given), group=RBAC),
            "permissions",
        )
        passes(
            ask("UPDATE", resource, role(given, annotations={"a": "b"}), role(given), group=RBAC)
        )

    @pytest.mark.parametrize("rules", [ORDINARY, []])
    def test_ordinary_roles(self, rules):
        passes(ask("CREATE", "roles", role(*rules), group=RBAC))
        passes(ask("CREATE", "roles", {"metadata": {"name": "r"}, "rules": None}, group=RBAC))

    def test_gathering(self):
        label = {"rbac.authorization.k8s.io/aggregate-to-view": "true"}
        is_refused(
            ask("CREATE", "clusterroles", role(*ORDINARY, labels=label), group=RBAC, place=""),
            "aggregate",
        )
        passes(
            ask(
                "UPDATE",
                "clusterroles",
                role(*ORDINARY, labels=label),
                role(labels=label),
                group=RBAC,
                place="",
            )
        )
        gathering = {
            **role(),
            "aggregationRule": {"clusterRoleSelectors": [{"matchLabels": {"a": "b"}}]},
        }
        is_refused(ask("CREATE", "clusterroles", gathering, group=RBAC, place=""), "aggregate")

    def test_binding_a_role(self):
        def bound(name, *subjects, old=None):
            return ask(
                "UPDATE" if old else "CREATE",
                "rolebindings",
                binding("Role", name, *subjects),
                old,
                group=RBAC,
                read=ROLES.get(name),
            )

        for subject in (APP, EVERYBODY, {"kind": "User", "name": "mallory"}):
            is_refused(bound("strong", subject), "permissions")
            passes(bound("weak", subject))
        is_refused(bound("strong", KIROS, APP), "permissions")
        is_refused(bound("strong", KIROS, APP, old=binding("Role", "strong", KIROS)), "permissions")
        hardened.passes(bound("strong", KIROS), built=ALL)
        hardened.passes(bound("strong", {"kind": "Group", "name": "ai-agents"}), built=ALL)
        passes(bound("strong", APP, old=binding("Role", "strong", APP)))
        passes(bound("none", APP))
        passes(bound("strong"))

    def test_binding_a_cluster_role(self):
        def bound(name, place):
            resource = "rolebindings" if place else "clusterrolebindings"
            return ask(
                "CREATE",
                resource,
                binding("ClusterRole", name, APP),
                group=RBAC,
                place=place,
                read=ROLES.get(name),
            )

        for place in ("", "shop", "quiet"):
            is_refused(bound("strong", place), "may not bind")
            passes(bound("view", place))
        is_refused(bound("runs", ""), "may not bind")
        is_refused(bound("runs", "shop"), "may not bind")
        passes(bound("runs", "quiet"))

    def test_below_kubernetes_1_36_nothing_marks_agents_writes_and_all_are_looked_at(self):
        older = guards(replace(SITE, mutating=False), IDENTITIES, (DEFAULT,), strength=STRENGTH)
        is_refused(
            asking(
                "CREATE",
                "rolebindings",
                binding("Role", "strong", APP),
                group=RBAC,
                read=ROLES["strong"],
            ),
            "permissions",
            built=older,
        )
