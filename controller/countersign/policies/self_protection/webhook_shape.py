"""Makes the API server deny a webhook configuration whose structure the operator did not write.

A third-party mutating policy could add a match condition or a selector to the operator's own write.
Validating admission sees the mutated object
(https://kubernetes.io/docs/reference/access-authn-authz/admission-controllers/#admission-control-phases),
so an admission policy compares its structure.

The structure excludes the expressions of match conditions and the names in selectors, so
registering an agent does not have to wait for that policy to load. If those are mutated, the
operator sees it in the API server's response, and applies fallback policies
(operator/protection/apply.py).
"""

from collections.abc import Sequence
from typing import Final

from countersign.kube.cel import cel
from countersign.kube.document import Json
from countersign.policies.objects import (
    CONFIGURATION,
    WEBHOOK_SERVICE,
    AdmissionObject,
    ClusterConfig,
    build_client_config,
)

MUTATED_CONFIGURATION_MESSAGE: Final = (
    f"The webhook configuration {CONFIGURATION} differs from what Countersign's operator wrote. Retry in a few seconds. "
    "If it persists, an administrator must remove the mutating policy or webhook that changes it."
)
_MAX_EXPRESSION_LENGTH: Final = 95_000  # the API server allows 100,000 characters in an expression
_SCALAR_FIELDS: Final = ("name", "failurePolicy", "matchPolicy", "sideEffects", "timeoutSeconds")
_SELECTORS: Final = ("namespaceSelector", "objectSelector")
_RULE_LIST_FIELDS: Final = ("apiGroups", "apiVersions", "operations", "resources")
_SERVICE_FIELDS: Final = ("namespace", "name", "port", "path")
STRUCTURES: Final = cel(t"""
    object.?webhooks.orValue([]).map(hook, has(hook.rules)
      ? ([string(hook.name), string(hook.failurePolicy), string(hook.matchPolicy), string(hook.sideEffects), string(hook.timeoutSeconds)]
        + (has(hook.clientConfig.url)
          ? [string(hook.clientConfig.url)]
          : [string(hook.clientConfig.service.namespace), string(hook.clientConfig.service.name),
            string(hook.clientConfig.service.port), string(hook.clientConfig.service.path)])
        + hook.admissionReviewVersions.map(each, string(each))
        + hook.?matchConditions.orValue([]).map(each, string(each.name))
        + [string(size(hook.namespaceSelector))]
        + hook.namespaceSelector.?matchExpressions.orValue([]).map(each, each.key + "=" + each.operator)
        + [string(size(hook.objectSelector))]
        + hook.objectSelector.?matchExpressions.orValue([]).map(each, each.key + "=" + each.operator)
        + hook.rules.map(rule,
          {_RULE_LIST_FIELDS}.map(key, string(size(rule[key])) + rule[key].join(",")).join(";") + rule.scope)).join(" ")
      : "")
""")
"""The CEL equivalent of `_list_webhook_structure_values`, for the policy's variable `frames`.

Entries are compared as joined strings, since the API server compiles one long literal much faster
than many short ones.
"""


def build_same_webhook_structure_cel(webhook_configuration: AdmissionObject) -> list[str]:
    """Return CEL expressions that are all true if `object` has this configuration's structure."""
    hooks: Sequence[Json] = webhook_configuration.body["webhooks"]
    owners = webhook_configuration.body["metadata"]["ownerReferences"]
    ca_bundle = hooks[0]["clientConfig"]["caBundle"]
    demands = [
        cel(t"object.metadata.?ownerReferences.orValue([]) == {owners}"),
        cel(t"""
            object.?webhooks.orValue([]).all(hook, hook.clientConfig.?caBundle.orValue("") == {ca_bundle})
        """),
        cel(t"object.?webhooks.orValue([]).size() == {len(hooks)}"),
        *map(_build_has_entry_cel, hooks),
    ]
    return (
        [together] if len(together := " && ".join(demands)) <= _MAX_EXPRESSION_LENGTH else demands
    )


def _build_has_entry_cel(webhook_entry: Json) -> str:
    """Of an entry with thousands of kinds, the last rules are left to the operator's own check."""
    structure = " ".join(_list_webhook_structure_values(webhook_entry))
    if len(structure) <= _MAX_EXPRESSION_LENGTH:
        return cel(t"{structure} in variables.frames")
    start = structure[:_MAX_EXPRESSION_LENGTH]
    return cel(t"variables.frames.exists(frame, frame.startsWith({start}))")


def _list_webhook_structure_values(webhook_entry: Json) -> list[str]:
    client = webhook_entry["clientConfig"]
    words = [webhook_entry[key] for key in _SCALAR_FIELDS]
    words += (
        [client["url"]] if "url" in client else [client["service"][key] for key in _SERVICE_FIELDS]
    )
    words += [
        *webhook_entry["admissionReviewVersions"],
        *(each["name"] for each in webhook_entry["matchConditions"]),
    ]
    for key in _SELECTORS:
        words += [
            len(webhook_entry[key]),
            *(
                f"{each['key']}={each['operator']}"
                for each in webhook_entry[key].get("matchExpressions", ())
            ),
        ]
    words += [
        ";".join(f"{len(rule[key])}{','.join(rule[key])}" for key in _RULE_LIST_FIELDS)
        + rule["scope"]
        for rule in webhook_entry["rules"]
    ]
    return list(map(str, words))


def build_calls_our_webhook_cel(cluster_config: ClusterConfig) -> str:
    """CEL: whether each entry of the written configuration calls our webhook.

    The entries send Secrets, so no mutating policy may redirect them.
    """
    if cluster_config.webhook_url:
        url = build_client_config(cluster_config, "/")["url"]
        return cel(t"""
            object.?webhooks.orValue([]).all(hook, hook.clientConfig.?url.orValue("").startsWith({url}))
        """)
    return cel(t"""
        object.?webhooks.orValue([]).all(hook,
          hook.clientConfig.?service.namespace.orValue("") == {cluster_config.namespace}
          && hook.clientConfig.?service.name.orValue("") == {WEBHOOK_SERVICE})
    """)
