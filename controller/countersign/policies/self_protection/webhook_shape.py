"""The API server accepts the webhook configuration only in the frame that the operator gave it.

Somebody's mutating policy could add a condition or a selector to the operator's own write.
Validation sees the result
(https://kubernetes.io/docs/reference/access-authn-authz/admission-controllers/#admission-control-phases),
so a policy compares the frame.

The text of conditions and the names in selectors are not in the frame. So a new agent does not wait
for that policy. If these come out changed, the operator sees it in the answer, and puts stand-ins
in force (operator/protection/apply.py).
"""

from collections.abc import Sequence
from typing import Final

from countersign.kube.cel import constant, every, literal, literals
from countersign.kube.document import Json
from countersign.policies.objects import CONFIGURATION, Guard, Site, client

NOT_AS_WRITTEN: Final = (
    f"The webhook configuration {CONFIGURATION} differs from what Countersign's operator wrote. Retry in a few seconds. "
    "If it persists, an administrator must remove the mutating policy or webhook that changes it."
)
_ROOM: Final = 95_000  # the API server allows 100,000 characters in an expression
_PLAIN: Final = ("name", "failurePolicy", "matchPolicy", "sideEffects", "timeoutSeconds")
_SELECTORS: Final = ("namespaceSelector", "objectSelector")
_LISTS: Final = ("apiGroups", "apiVersions", "operations", "resources")
_SERVICE: Final = ("namespace", "name", "port", "path")
_WORDS: Final = " + ".join(
    [
        f"[{', '.join(f'string(hook.{key})' for key in _PLAIN)}]",
        "(has(hook.clientConfig.url) ? [string(hook.clientConfig.url)] : "
        f"[{', '.join(f'string(hook.clientConfig.service.{key})' for key in _SERVICE)}])",
        "hook.admissionReviewVersions.map(each, string(each))",
        "hook.?matchConditions.orValue([]).map(each, string(each.name))",
        *(
            f'[string(size(hook.{key}))] + hook.{key}.?matchExpressions.orValue([]).map(each, each.key + "=" + each.operator)'
            for key in _SELECTORS
        ),
        f'hook.rules.map(rule, {literals(_LISTS)}.map(key, string(size(rule[key])) + rule[key].join(",")).join(";") + rule.scope)',
    ]
)
"""CEL for `_words`.

The API server compiles one long text much faster than the many short ones of a whole entry.
"""


def as_written(configuration: Guard) -> list[str]:
    """CEL, all of which hold for `object` if it has the frame of this configuration."""
    hooks: Sequence[Json] = configuration.body["webhooks"]
    there = "object.?webhooks.orValue([])"
    demands = [
        f"object.metadata.?ownerReferences.orValue([]) == {constant(configuration.body['metadata']['ownerReferences'])}",
        f'{there}.all(hook, hook.clientConfig.?caBundle.orValue("") == {literal(hooks[0]["clientConfig"]["caBundle"])})',
        f"{there}.size() == {len(hooks)}",
        *(f"{literal(' '.join(_words(hook)))} in variables.frames" for hook in hooks),
    ]
    return [together] if len(together := " && ".join(demands)) <= _ROOM else demands


FRAMES: Final = {
    "name": "frames",
    "expression": f'object.?webhooks.orValue([]).map(hook, has(hook.rules) ? ({_WORDS}).join(" ") : "")',
}
"""The variable that `as_written` needs."""


def _words(hook: Json) -> list[str]:
    client = hook["clientConfig"]
    words = [hook[key] for key in _PLAIN]
    words += [client["url"]] if "url" in client else [client["service"][key] for key in _SERVICE]
    words += [*hook["admissionReviewVersions"], *(each["name"] for each in hook["matchConditions"])]
    for key in _SELECTORS:
        words += [
            len(hook[key]),
            *(
                f"{each['key']}={each['operator']}"
                for each in hook[key].get("matchExpressions", ())
            ),
        ]
    words += [
        ";".join(f"{len(rule[key])}{','.join(rule[key])}" for key in _LISTS) + rule["scope"]
        for rule in hook["rules"]
    ]
    return list(map(str, words))


def leads_to_us(site: Site) -> str:
    """CEL: each entry of the written configuration calls our webhook.

    It is sent Secrets, so no mutating policy may turn it elsewhere.
    """
    if site.webhook_url:
        ours = f'hook.clientConfig.?url.orValue("").startsWith({literal(client(site, "/")["url"])})'
    else:
        ours = every(
            *(
                f'hook.clientConfig.?service.{key}.orValue("") == {literal(client(site)["service"][key])}'
                for key in ("namespace", "name")
            )
        )
    return f"object.?webhooks.orValue([]).all(hook, {ours})"
