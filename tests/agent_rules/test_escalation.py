"""The privilege-escalation rules deny agents, and do not affect anybody else."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from countersign.agent_rules.permissions import BINDING_DENIAL, evaluate_role_binding
from countersign.agent_rules.rule import RuleFilterInputs
from countersign.api.names import GROUP
from countersign.api.types import Mode
from countersign.kube.document import ALTERED
from countersign.rbac.privileged_accounts import (
    ALL_ACCOUNTS,
    BASELINE_PRIVILEGED_ACCOUNTS,
    KUBE_SYSTEM,
)
from tests.agent_rules._escalating import (
    ALL,
    PRIVILEGED,
    assert_allowed_everywhere,
    assert_denied_everywhere,
    build_labelled_request,
)
from tests.policies import _hardened as hardened
from tests.policies._hardened import DEFAULT, IDENTITIES, SITE, build_deployment, build_object
from tests.policies._hardened import build_request as asking
from tests.support.admission import collect_denials
from tests.support.agent_rules import compile_admission_objects
from tests.support.cel import evaluate

RBAC, CERTIFICATES = "rbac.authorization.k8s.io", "certificates.k8s.io"


class TestCredentials:
    def test_agents_cannot_request_tokens_of_privileged_service_accounts(self):
        def build_token_request(name, place="shop"):
            return build_labelled_request(
                "CREATE", "serviceaccounts/token", build_object(spec={}), name=name, place=place
            )

        assert_denied_everywhere(build_token_request("known"), "ServiceAccount")
        assert_denied_everywhere(build_token_request("any", "ops"), "ServiceAccount")
        assert_denied_everywhere(
            build_token_request("namespace-controller", KUBE_SYSTEM), "ServiceAccount"
        )
        assert_allowed_everywhere(build_token_request("builder"))
        assert_allowed_everywhere(build_token_request("kiro", "agents"))

    def test_agents_cannot_create_token_secrets_for_privileged_service_accounts(self):
        def build_secret_request(account, kind="kubernetes.io/service-account-token"):
            body = build_object(type=kind)
            return {
                **body,
                "metadata": {
                    **body["metadata"],
                    "annotations": {"kubernetes.io/service-account.name": account},
                },
            }

        assert_denied_everywhere(
            build_labelled_request("CREATE", "secrets", build_secret_request("known")),
            "ServiceAccount",
        )
        assert_denied_everywhere(
            build_labelled_request(
                "UPDATE", "secrets", build_secret_request("known"), build_secret_request("known")
            ),
            "ServiceAccount",
        )
        for old, new in (("known", "other"), ("other", "known")):
            assert_denied_everywhere(
                build_labelled_request(
                    "UPDATE", "secrets", build_secret_request(new), build_secret_request(old)
                ),
                "ServiceAccount",
            )
        assert_allowed_everywhere(
            build_labelled_request("CREATE", "secrets", build_secret_request("other"))
        )
        assert_allowed_everywhere(
            build_labelled_request("CREATE", "secrets", build_secret_request("known", "Opaque"))
        )
        assert_allowed_everywhere(build_labelled_request("CREATE", "secrets", build_object()))
        assert_denied_everywhere(
            build_labelled_request(
                "CREATE",
                "secrets",
                build_object(type="bootstrap.kubernetes.io/token"),
                place=KUBE_SYSTEM,
            ),
            "join the cluster",
        )

    @pytest.mark.parametrize(
        "signer",
        ["kubernetes.io/kube-apiserver-client", "kubernetes.io/kube-apiserver-client-kubelet"],
    )
    def test_agents_cannot_request_client_certificates_or_approve_csrs(self, signer):
        about = {"group": CERTIFICATES, "place": ""}
        assert_denied_everywhere(
            build_labelled_request(
                "CREATE",
                "certificatesigningrequests",
                build_object(spec={"signerName": signer}),
                **about,
            ),
            "certificates",
        )
        assert_allowed_everywhere(
            build_labelled_request(
                "CREATE",
                "certificatesigningrequests",
                build_object(spec={"signerName": "example.com/shop"}),
                **about,
            )
        )
        for part in ("approval", "status"):
            assert_denied_everywhere(
                build_labelled_request(
                    "UPDATE",
                    f"certificatesigningrequests/{part}",
                    build_object(spec={}),
                    build_object(spec={}),
                    **about,
                ),
                "approve",
            )

    @pytest.mark.parametrize("way", ["pods/exec", "pods/attach"])
    def test_agents_cannot_exec_into_pods_in_namespaces_with_privileged_accounts(self, way):
        assert_denied_everywhere(
            build_labelled_request("CONNECT", way, {}, name="web-1", place="ops"),
            "may not exec into pods",
        )
        assert_denied_everywhere(
            build_labelled_request("CONNECT", way, {}, name="web-1", place=KUBE_SYSTEM),
            "Waits for signatures",
        )
        assert_allowed_everywhere(build_labelled_request("CONNECT", way, {}, name="web-1"))

    def test_agents_may_port_forward_except_to_control_plane_pods(self):
        for name in (
            "etcd-node-1",
            "kube-apiserver-node-1",
            "kube-controller-manager-node-1",
            "kube-scheduler-node-1",
        ):
            assert_denied_everywhere(
                build_labelled_request(
                    "CONNECT", "pods/portforward", {}, name=name, place=KUBE_SYSTEM
                ),
                "control plane",
            )
        assert_allowed_everywhere(
            build_labelled_request(
                "CONNECT", "pods/portforward", {}, name="hubble-ui-1", place=KUBE_SYSTEM
            )
        )
        assert_allowed_everywhere(
            build_labelled_request("CONNECT", "pods/portforward", {}, name="grafana-1", place="ops")
        )

    def test_agents_cannot_access_a_nodes_kubelet(self):
        assert_denied_everywhere(
            build_labelled_request("CONNECT", "nodes/proxy", {}, place=""), "kubelet"
        )

    def test_agents_cannot_change_or_delete_the_aws_auth_configmap(self):
        def build_configmap_update(name, place=KUBE_SYSTEM):
            return build_labelled_request(
                "UPDATE",
                "configmaps",
                build_object(name),
                build_object(name),
                name=name,
                place=place,
            )

        assert_denied_everywhere(build_configmap_update("aws-auth"), "which grant identities")
        assert_allowed_everywhere(build_configmap_update("aws-auth", "shop"))
        assert_allowed_everywhere(build_configmap_update("coredns"))
        assert_denied_everywhere(
            build_labelled_request(
                "DELETE",
                "configmaps",
                old=build_object("aws-auth"),
                name="aws-auth",
                place=KUBE_SYSTEM,
            ),
            "which grant identities",
        )
        assert_allowed_everywhere(
            build_labelled_request(
                "DELETE",
                "configmaps",
                old=build_object("coredns"),
                name="coredns",
                place=KUBE_SYSTEM,
            )
        )
        assert_denied_everywhere(
            build_labelled_request(
                "DELETE", "configmaps", old=build_object("aws-auth"), name="", place=KUBE_SYSTEM
            ),
            "which grant identities",
        )  # a deletecollection
        assert_allowed_everywhere(
            build_labelled_request(
                "DELETE", "configmaps", old=build_object("coredns"), name="", place=KUBE_SYSTEM
            )
        )

    def test_agents_cannot_create_host_path_or_local_volumes(self):
        for source in ("hostPath", "local"):
            assert_denied_everywhere(
                build_labelled_request(
                    "CREATE",
                    "persistentvolumes",
                    build_object(spec={source: {"path": "/"}}),
                    place="",
                ),
                "on a node's own file system",
            )
        assert_allowed_everywhere(
            build_labelled_request(
                "CREATE",
                "persistentvolumes",
                build_object(spec={"csi": {}, "persistentVolumeReclaimPolicy": "Retain"}),
                place="",
            )
        )


NODE_ACCESS_PODS = {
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


class TestNodeAccess:
    @pytest.mark.parametrize("pod", NODE_ACCESS_PODS.values(), ids=NODE_ACCESS_PODS)
    def test_agents_cannot_create_pods_with_access_to_their_node(self, pod):
        assert_denied_everywhere(
            build_labelled_request("CREATE", "pods", build_object(spec={"containers": [], **pod})),
            "host access",
        )
        assert_denied_everywhere(
            build_labelled_request("CREATE", "deployments", build_deployment(**pod), group="apps"),
            "host access",
        )
        scaled = build_labelled_request(
            "UPDATE",
            "deployments",
            build_deployment(1, **pod),
            build_deployment(2, **pod),
            group="apps",
        )
        assert_allowed_everywhere(scaled)
        assert_denied_everywhere(
            build_labelled_request("CONNECT", "pods/exec", {}, read=build_object(spec=pod)),
            "have host access",
        )

    def test_agents_cannot_add_an_ephemeral_container_with_node_access(self):
        before = build_object(spec={"containers": []})
        after = build_object(
            spec={
                "containers": [],
                "ephemeralContainers": [{"name": "a", "securityContext": {"privileged": True}}],
            }
        )
        assert_denied_everywhere(
            build_labelled_request("UPDATE", "pods/ephemeralcontainers", after, before),
            "host access",
        )

    def test_pods_without_node_access_are_allowed(self):
        context = {
            "privileged": False,
            "capabilities": {"drop": ["ALL"], "add": ["NET_BIND_SERVICE", "NET_ADMIN"]},
        }
        volumes = [{"name": "v", "emptyDir": {}}, {"name": "c", "configMap": {"name": "c"}}]
        pod = {"containers": [{"name": "a", "securityContext": context}], "volumes": volumes}
        assert_allowed_everywhere(build_labelled_request("CREATE", "pods", build_object(spec=pod)))
        assert_allowed_everywhere(
            build_labelled_request("CONNECT", "pods/exec", {}, read=build_object(spec=pod))
        )


PRIVILEGED_PERMISSIONS = {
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


POD_TEMPLATE_KINDS = {
    "pods": ("", lambda pod: build_object(spec=pod)),
    "podtemplates": ("", lambda pod: build_object(template={"spec": pod})),
    "replicationcontrollers": ("", lambda pod: build_object(spec={"template": {"spec": pod}})),
    "deployments": ("apps", lambda pod: build_object(spec={"template": {"spec": pod}})),
    "statefulsets": ("apps", lambda pod: build_object(spec={"template": {"spec": pod}})),
    "daemonsets": ("apps", lambda pod: build_object(spec={"template": {"spec": pod}})),
    "replicasets": ("apps", lambda pod: build_object(spec={"template": {"spec": pod}})),
    "jobs": ("batch", lambda pod: build_object(spec={"template": {"spec": pod}})),
    "cronjobs": (
        "batch",
        lambda pod: build_object(spec={"jobTemplate": {"spec": {"template": {"spec": pod}}}}),
    ),
    "taskruns": (
        "tekton.dev",
        lambda pod: build_object(spec={"serviceAccountName": pod["serviceAccountName"]}),
    ),
    "rollouts": ("argoproj.io", lambda pod: build_object(spec={"template": {"spec": pod}})),
    "services": (
        "serving.knative.dev",
        lambda pod: build_object(
            spec={"template": {"spec": {"serviceAccount": pod["serviceAccountName"]}}}
        ),
    ),
}


class TestPrivilegedServiceAccounts:
    @pytest.mark.parametrize("right", PRIVILEGED_PERMISSIONS.values(), ids=PRIVILEGED_PERMISSIONS)
    def test_agents_cannot_run_workloads_under_a_privileged_service_account(self, right):
        """The webhook checks each common permission with the authorizer, even if its cache does not
        know the ServiceAccount yet.
        """
        for body in (build_deployment(serviceAccountName="strong"), build_deployment()):
            assert "may not run workloads as" in ALL.evaluate_agent_rules(
                build_labelled_request(
                    "CREATE", "deployments", body, group="apps", permissions=frozenset({right})
                )
            )

    @pytest.mark.parametrize("resource", POD_TEMPLATE_KINDS)
    def test_agents_cannot_use_a_privileged_service_account_in_any_kind_with_a_pod_template(
        self, resource
    ):
        group, carrier = POD_TEMPLATE_KINDS[resource]
        body = carrier({"serviceAccountName": "strong", "containers": []})
        permissions = frozenset({PRIVILEGED_PERMISSIONS["deletes claims"]})
        assert_denied_everywhere(
            build_labelled_request("CREATE", resource, body, group=group, permissions=permissions),
            "ServiceAccount",
        )
        assert_allowed_everywhere(
            build_labelled_request(
                "CREATE",
                resource,
                body,
                group=group,
                permissions=frozenset({("", "configmaps", "delete")}),
            )
        )
        assert_allowed_everywhere(
            build_labelled_request(
                "UPDATE",
                resource,
                {**body, "metadata": {"name": "x", "labels": {"a": "b"}}},
                body,
                group=group,
                permissions=permissions,
            )
        )

    def test_existing_privileged_workload_may_be_scaled_and_restarted_but_not_changed(self):
        permissions = frozenset({PRIVILEGED_PERMISSIONS["deletes claims"]})
        before = build_deployment(3, serviceAccountName="strong")
        assert_allowed_everywhere(
            build_labelled_request(
                "UPDATE",
                "deployments",
                build_deployment(1, serviceAccountName="strong"),
                before,
                group="apps",
                permissions=permissions,
            )
        )
        other = build_deployment(
            3, serviceAccountName="strong", containers=[{"name": "a", "image": "evil"}]
        )
        assert_denied_everywhere(
            build_labelled_request(
                "UPDATE", "deployments", other, before, group="apps", permissions=permissions
            ),
            "ServiceAccount",
        )

    def test_sidecar_injection_annotations_on_a_privileged_workload_are_denied(self):
        def build_annotation_update(key):
            before, after = (build_deployment(serviceAccountName="known") for _ in range(2))
            after["spec"]["template"]["metadata"] = {"annotations": {key: "x"}}
            return build_labelled_request("UPDATE", "deployments", after, before, group="apps")

        assert_denied_everywhere(
            build_annotation_update("sidecar.istio.io/proxyImage"), "ServiceAccount"
        )
        assert_allowed_everywhere(build_annotation_update("kubectl.kubernetes.io/restartedAt"))

    @pytest.mark.parametrize(
        ("resource", "field"),
        [
            ("scaledjobs.keda.sh", "jobTargetRef.template.spec.serviceAccount"),
            ("scaledjobs.keda.sh", "jobTargetRef.template.spec.serviceAccountName"),
            ("cronworkflows.argoproj.io", "workflowSpec.serviceAccountName"),
            ("pipelineruns.tekton.dev", "taskRunTemplate.serviceAccountName"),
            ("sparkapplications.sparkoperator.k8s.io", "driver.serviceAccount"),
        ],
    )
    def test_field_that_the_controller_ignores_does_not_hide_the_account(self, resource, field):
        plural, _, group = resource.partition(".")
        spec = "known"
        for key in reversed(field.split(".")):
            spec = {key: spec}
        workload = build_object(spec={"serviceAccountName": "weak", **spec})
        assert_denied_everywhere(
            build_labelled_request("CREATE", plural, workload, group=group), "ServiceAccount known"
        )

    def test_custom_workload_without_service_account_is_treated_as_using_default(self):
        assert_denied_everywhere(
            build_labelled_request(
                "CREATE", "rollouts", build_deployment(), group="argoproj.io", place="ops"
            ),
            "ServiceAccount default",
        )
        assert_allowed_everywhere(
            build_labelled_request("CREATE", "rollouts", build_deployment(), group="argoproj.io")
        )

    def test_agents_cannot_add_an_ephemeral_container_to_a_privileged_pod(self):
        before = build_object(spec={"serviceAccountName": "strong", "containers": []})
        after = build_object(
            spec={**before["spec"], "ephemeralContainers": [{"name": "debug", "image": "x"}]}
        )
        assert_denied_everywhere(
            build_labelled_request(
                "UPDATE",
                "pods/ephemeralcontainers",
                after,
                before,
                permissions=frozenset({PRIVILEGED_PERMISSIONS["deletes claims"]}),
            ),
            "ServiceAccount",
        )

    def test_agent_may_run_workloads_under_its_own_privileged_service_account(self):
        body = build_deployment(serviceAccountName="kiro")
        assert_allowed_everywhere(
            build_labelled_request(
                "CREATE",
                "deployments",
                body,
                group="apps",
                place="agents",
                permissions=frozenset(PRIVILEGED_PERMISSIONS.values()),
            )
        )

    def test_running_a_workload_as_another_agent_is_denied_with_a_specific_message(self):
        body = build_deployment(serviceAccountName="anyone")
        [said] = collect_denials(
            ALL,
            build_labelled_request(
                "CREATE",
                "deployments",
                body,
                group="apps",
                place="robots",
                permissions=frozenset(PRIVILEGED_PERMISSIONS.values()),
            ),
        )
        assert "as another agent" in said

    def test_agents_cannot_use_a_service_account_that_the_operator_found_to_be_privileged(self):
        """The operator finds permissions in other namespaces, and rarer ones, which the webhook
        does not check with the authorizer.
        """
        assert_denied_everywhere(
            build_labelled_request(
                "CREATE",
                "pods",
                build_object(spec={"serviceAccountName": "known", "containers": []}),
            ),
            "ServiceAccount",
        )
        assert_denied_everywhere(
            build_labelled_request(
                "CREATE",
                "pods",
                build_object(spec={"serviceAccountName": "any", "containers": []}),
                place="ops",
            ),
            "ServiceAccount",
        )

    def test_privilege_escalation_only_causes_a_warning_while_no_environment_is_in_enforce_mode(
        self,
    ):
        built = compile_admission_objects(
            SITE, IDENTITIES, (replace(DEFAULT, mode=Mode.AUDIT),), privileged=PRIVILEGED
        )
        assert (
            collect_denials(
                built,
                build_labelled_request(
                    "CREATE",
                    "deployments",
                    build_deployment(serviceAccountName="known"),
                    group="apps",
                ),
            )
            == []
        )
        assert collect_denials(
            built,
            build_labelled_request(
                "UPDATE", "deployments/status", build_deployment(), build_deployment(), group="apps"
            ),
        )


MAX_CHARACTERS = 1000
KNOWN = RuleFilterInputs(BASELINE_PRIVILEGED_ACCOUNTS, (), (), MAX_CHARACTERS)


class TestManyNames:
    def test_match_condition_errs_towards_matching_if_there_are_too_many_accounts(self):
        def is_matched(names, home, name):
            return bool(
                evaluate(
                    KNOWN.render_namespaced_name_match_cel(names, "name"),
                    request={"namespace": home},
                    name=name,
                )
            )

        few = {("a", "x"), ("b", "*")}
        assert [
            is_matched(few, *each) for each in (("a", "x"), ("b", "y"), ("a", "y"), ("c", "x"))
        ] == [
            True,
            True,
            False,
            False,
        ]
        many = {(f"team-{number}", "deployer") for number in range(MAX_CHARACTERS // 10)}
        assert [
            is_matched(many, *each)
            for each in (("team-1", "deployer"), ("other", "deployer"), ("team-1", "app"))
        ] == [True, True, False]
        too_many = {
            (f"team-{number}", f"deployer-{number}") for number in range(MAX_CHARACTERS // 10)
        }
        assert is_matched(too_many, "other", "app")
        assert is_matched({ALL_ACCOUNTS}, "other", "app")

    def test_cel_filter_matches_every_namespace_given_a_wildcard_or_too_many_namespaces_to_list(
        self,
    ):
        assert not evaluate(KNOWN.render_in_list_cel({"a", "b"}, "text"), text="c")
        for names in ({"a", "*"}, {f"team-{number}" for number in range(MAX_CHARACTERS // 5)}):
            assert evaluate(KNOWN.render_in_list_cel(names, "text"), text="c")


def build_policy_rule(group, resource, *verbs):
    return {"apiGroups": [group], "resources": [resource], "verbs": list(verbs)}


ORDINARY = [
    build_policy_rule("", "configmaps", "get", "list", "watch", "update"),
    build_policy_rule("coordination.k8s.io", "leases", "*"),
    build_policy_rule("", "events", "create"),
]


DANGEROUS = {
    "all": build_policy_rule("*", "*", "*"),
    "all of core": build_policy_rule("", "*", "delete"),
    "claims": build_policy_rule("", "persistentvolumeclaims", "get", "delete"),
    "every token": build_policy_rule("", "*/token", "create"),
    "tokens": build_policy_rule("", "serviceaccounts/token", "create"),
    "bind": build_policy_rule(RBAC, "roles", "bind"),
    "escalate": build_policy_rule("*", "clusterroles", "escalate"),
    "a new way to impersonate": build_policy_rule(
        RBAC, "anything", "impersonate-on:user-info:delete"
    ),
    "pods": build_policy_rule("", "pods", "create"),
    "named": {**build_policy_rule("", "namespaces", "delete"), "resourceNames": ["shop"]},
}


def build_role(*rules, name="r", **metadata):
    return {"metadata": {"name": name, **metadata}, "rules": list(rules)}


def build_binding(kind, name, *subjects):
    return {
        "metadata": {"name": "b"},
        "roleRef": {"kind": kind, "name": name},
        "subjects": list(subjects),
    }


ROLES = {"strong": build_role(DANGEROUS["claims"]), "runs": build_role(DANGEROUS["pods"])}
APP = {"kind": "ServiceAccount", "name": "app", "namespace": "shop"}
KIRO_SUBJECT = {"kind": "ServiceAccount", "name": "kiro", "namespace": "agents"}
EVERYBODY = {"kind": "Group", "name": "system:authenticated"}


class TestRbacWrites:
    @pytest.mark.parametrize("resource", ["roles", "clusterroles"])
    @pytest.mark.parametrize("given", DANGEROUS.values(), ids=DANGEROUS)
    def test_agents_cannot_create_roles_with_dangerous_permissions(self, resource, given):
        assert_denied_everywhere(
            build_labelled_request("CREATE", resource, build_role(*ORDINARY, given), group=RBAC),
            "permissions",
        )
        assert_denied_everywhere(
            build_labelled_request(
                "UPDATE", resource, build_role(given), build_role(*ORDINARY), group=RBAC
            ),
            "permissions",
        )
        assert_denied_everywhere(
            build_labelled_request(
                "UPDATE",
                resource,
                build_role(given, labels={"gather": "me"}),
                build_role(given),
                group=RBAC,
            ),
            "permissions",
        )
        assert_allowed_everywhere(
            build_labelled_request(
                "UPDATE",
                resource,
                build_role(given, annotations={"a": "b"}),
                build_role(given),
                group=RBAC,
            )
        )

    @pytest.mark.parametrize("rules", [ORDINARY, []])
    def test_agents_may_create_roles_with_ordinary_permissions(self, rules):
        assert_allowed_everywhere(
            build_labelled_request("CREATE", "roles", build_role(*rules), group=RBAC)
        )
        assert_allowed_everywhere(
            build_labelled_request(
                "CREATE", "roles", {"metadata": {"name": "r"}, "rules": None}, group=RBAC
            )
        )

    def test_agents_cannot_set_up_cluster_role_aggregation(self):
        label = {"rbac.authorization.k8s.io/aggregate-to-view": "true"}
        assert_denied_everywhere(
            build_labelled_request(
                "CREATE", "clusterroles", build_role(*ORDINARY, labels=label), group=RBAC, place=""
            ),
            "aggregate",
        )
        assert_allowed_everywhere(
            build_labelled_request(
                "UPDATE",
                "clusterroles",
                build_role(build_policy_rule("", "configmaps", "get"), labels=label),
                build_role(labels=label),
                group=RBAC,
                place="",
            )
        )
        gathering = {
            **build_role(),
            "aggregationRule": {"clusterRoleSelectors": [{"matchLabels": {"a": "b"}}]},
        }
        assert_denied_everywhere(
            build_labelled_request("CREATE", "clusterroles", gathering, group=RBAC, place=""),
            "aggregate",
        )

    def test_agents_cannot_bind_a_privileged_role_to_non_agents(self):
        def build_binding_request(name, *subjects, old=None):
            return build_labelled_request(
                "UPDATE" if old else "CREATE",
                "rolebindings",
                build_binding("Role", name, *subjects),
                old,
                group=RBAC,
                read=ROLES.get(name),
            )

        for subject in (APP, EVERYBODY, {"kind": "User", "name": "mallory"}):
            assert_denied_everywhere(build_binding_request("strong", subject), "permissions")
            assert_allowed_everywhere(build_binding_request("weak", subject))
        assert_denied_everywhere(build_binding_request("strong", KIRO_SUBJECT, APP), "permissions")
        assert_denied_everywhere(
            build_binding_request(
                "strong", KIRO_SUBJECT, APP, old=build_binding("Role", "strong", KIRO_SUBJECT)
            ),
            "permissions",
        )
        hardened.assert_allowed(build_binding_request("strong", KIRO_SUBJECT), built=ALL)
        hardened.assert_allowed(
            build_binding_request("strong", {"kind": "Group", "name": "ai-agents"}), built=ALL
        )
        assert_allowed_everywhere(
            build_binding_request("strong", APP, old=build_binding("Role", "strong", APP))
        )
        assert_allowed_everywhere(build_binding_request("none", APP))
        assert_allowed_everywhere(build_binding_request("strong"))

    def test_agents_cannot_write_a_binding_of_a_privileged_role_that_cannot_be_read(self):
        unreadable = {"metadata": {"name": "b", ALTERED: "it is nested too deeply"}}
        context = SimpleNamespace(request=SimpleNamespace(object=unreadable))
        assert evaluate_role_binding(context) == BINDING_DENIAL

    def test_agents_cannot_bind_a_cluster_role_where_it_grants_dangerous_permissions(self):
        def build_binding_request(name, place):
            resource = "rolebindings" if place else "clusterrolebindings"
            return build_labelled_request(
                "CREATE",
                resource,
                build_binding("ClusterRole", name, APP),
                group=RBAC,
                place=place,
                read=ROLES.get(name),
            )

        for place in ("", "shop", "quiet"):
            assert_denied_everywhere(build_binding_request("strong", place), "may not bind")
            assert_allowed_everywhere(build_binding_request("view", place))
        assert_denied_everywhere(build_binding_request("runs", ""), "may not bind")
        assert_denied_everywhere(build_binding_request("runs", "shop"), "may not bind")
        assert_allowed_everywhere(build_binding_request("runs", "quiet"))

    def test_agent_cannot_bind_a_privileged_role_even_without_mutating_admission_policies(self):
        older = compile_admission_objects(
            replace(SITE, mutating=False), IDENTITIES, (DEFAULT,), privileged=PRIVILEGED
        )
        assert_denied_everywhere(
            asking(
                "CREATE",
                "rolebindings",
                build_binding("Role", "strong", APP),
                group=RBAC,
                read=ROLES["strong"],
            ),
            "permissions",
            built=older,
        )
