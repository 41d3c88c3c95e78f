"""Keeps agents from Countersign's own settings, rights and namespace.

These rules are not in the webhook's table, since they must hold while somebody has taken the
webhook configuration away. Other kinds can interfere with Countersign: a mutating webhook can
rewrite our objects, a validating one can refuse approvals. A FlowSchema can delay or drop requests
before authorization: the operator's repairs, or a reviewer's Approval.
"""

from collections.abc import Sequence
from typing import Final

from countersign.api.history import store_of
from countersign.api.names import GROUP, RBAC
from countersign.kube.cel import every, literals, negated, some
from countersign.policies.matching import optional_name
from countersign.policies.objects import (
    NAMESPACES,
    OWN_KINDS,
    Guard,
    Rule,
    Site,
    agent_variables,
    agents_spec,
    condition,
    constraints,
    in_namespaces,
    policy,
    refusal,
    resource_in,
    variable,
)
from countersign.policies.shards import Shard

NAME: Final = "countersign-agents"
NAME_INSIDE: Final = "countersign-agents-inside"
_FLOWS: Final = (
    "flowschemas",
    "flowschemas/status",
    "prioritylevelconfigurations",
    "prioritylevelconfigurations/status",
)
_CONFIGURATIONS: Final = ("mutatingwebhookconfigurations", "validatingwebhookconfigurations")
_LOGINS: Final = ("authentication.k8s.io", "authorization.k8s.io")
"""A webhook for these reads everybody's tokens, and can have a question about somebody's rights
asked about somebody else.
"""
_ASK: Final = "ask the person you work for to do it."


def agent_policies(site: Site, shards: Sequence[Shard]) -> list[Guard]:
    return [*_by_kind(site, shards), *_inside(site, shards)] if shards else []


def _by_kind(site: Site, shards: Sequence[Shard]) -> list[Guard]:
    ours = f'request.resource.group == "{GROUP}"'
    rights = f'request.resource.group == "{RBAC}"'
    flows = 'request.resource.group == "flowcontrol.apiserver.k8s.io"'
    asked = f"object.?webhooks.orValue([]).exists(hook, hook.?rules.orValue([]).exists(rule, rule.?apiGroups.orValue([]).exists(group, group in {literals((GROUP, *_LOGINS, '*'))})))"
    spec = agents_spec(
        shards,
        constraints(
            Rule(GROUP, [*OWN_KINDS, "agentidentities/status"], ["CREATE", "UPDATE", "DELETE"]),
            Rule("apiregistration.k8s.io", ["apiservices"], ["CREATE", "UPDATE", "DELETE"]),
            Rule(
                RBAC,
                ["clusterroles", "clusterrolebindings", "roles", "rolebindings"],
                ["CREATE", "UPDATE", "DELETE"],
            ),
            Rule("flowcontrol.apiserver.k8s.io", _FLOWS, ["CREATE", "UPDATE", "DELETE"]),
            Rule("admissionregistration.k8s.io", _CONFIGURATIONS, ["CREATE", "UPDATE"]),
        ),
        [
            refusal(
                negated(every(flows, "variables.agent")),
                f"Agents may not write FlowSchemas or PriorityLevelConfigurations, which can block other people's requests: {_ASK}",
            ),
            refusal(
                negated(every(resource_in(_CONFIGURATIONS), "variables.agent", asked)),
                f"Agents may not create webhooks for {GROUP}, {' or '.join(_LOGINS)}, or for all API groups: name the groups that it needs, or {_ASK}",
            ),
            refusal(
                negated(every(ours, "variables.agent")),
                f"Agents may not create, change or delete Reviewers, AgentIdentities or ProtectedEnvironments: {_ASK}",
            ),
            refusal(
                negated(every(rights, _our_rights(), "variables.agent")),
                f"Agents may not change Countersign's roles and their bindings: {_ASK}",
            ),
            refusal(
                negated(
                    every('request.resource.group == "apiregistration.k8s.io"', "variables.agent")
                ),
                f"Agents may not write APIServices, which can redirect any API to another server: {_ASK}",
            ),
        ],
        variables=[
            variable("name", optional_name()),
            variable("role", 'object == null ? "" : object.?roleRef.name.orValue("")'),
        ],
    )
    return policy(site, NAME, spec)


def _our_rights() -> str:
    """Our roles and bindings, bindings to our roles, and roles that aggregate into ours."""
    return some(
        _starts("variables.name"),
        _starts("variables.role"),
        _aggregated("object"),
        _aggregated("oldObject"),
    )


def _starts(name: str) -> str:
    return f'{name} == "countersign" || {name}.startsWith("countersign-")'


def _aggregated(tree: str) -> str:
    return f'{tree} != null && {tree}.metadata.?labels.orValue({{}}).exists(key, key.startsWith("{GROUP}/aggregate-"))'


def _inside(site: Site, shards: Sequence[Shard]) -> list[Guard]:
    ours = [site.namespace, store_of(site.namespace)]
    spec = {
        "failurePolicy": "Fail",
        "matchConstraints": {
            **constraints(
                Rule("*", ["*/*"], ["*"], "Namespaced"),
                Rule("", NAMESPACES, ["CREATE", "UPDATE", "DELETE"]),
            ),
            "namespaceSelector": in_namespaces(ours),
        },
        # For a Namespace, the API server puts the object's own name here.
        "matchConditions": [
            condition("in-our-namespace", f'request.?namespace.orValue("") in {literals(ours)}')
        ],
        "variables": agent_variables(shards),
        "validations": [
            refusal(
                "!variables.agent",
                f"Agents may not change Countersign's own namespace or anything in it: {_ASK}",
            )
        ],
    }
    return policy(site, NAME_INSIDE, spec)
