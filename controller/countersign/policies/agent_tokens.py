"""Admission policies that prevent reviewers from getting tokens of agents that they do not sponsor.

With such a token, a reviewer could send a request as the agent, and then approve it alone
(invariant 3).

The policy matches only requests by registered reviewers, in namespaces with agents'
ServiceAccounts. Kubelets and controllers, which request tokens all the time, never match. If there
are too many names for one CEL expression, the policy matches more requests, never fewer.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from countersign.api.types import AgentIdentity, Mode, ProtectedEnvironment, Reviewer
from countersign.api.usernames import casefold_username
from countersign.decision.identify import SERVICE_ACCOUNT_PREFIX
from countersign.kube.cel import (
    TRUE,
    build_cel_lookup_table,
    build_cel_table_lookup,
    join_with_and,
    join_with_or,
    quote_string,
    quote_string_list,
)
from countersign.kube.document import Json
from countersign.policies.agent_label import build_agent_identity_cel_variables
from countersign.policies.matching import USERNAME, RequesterFields, build_is_human_cel, lower_ascii
from countersign.policies.objects import (
    AdmissionObject,
    ClusterConfig,
    ResourceRule,
    build_match_constraints,
    build_named_match_condition,
    build_namespace_name_selector,
    build_resource_in_cel,
    build_validating_policy,
    build_validation,
    build_variable,
    switch_to_warn_and_audit,
)
from countersign.policies.shards import (
    MAX_SHARD_LENGTH,
    MAX_SHARDS,
    split_identities_into_cel_shards,
)
from countersign.rbac.privileged_accounts import list_agent_service_accounts

NAME: Final = "countersign-agent-tokens"
_ACCOUNT: Final = RequesterFields(
    "variables.account.username", "variables.account.groups", "variables.account.extra"
)
# Reviewers' usernames are compared case-insensitively (api/usernames.py).
_LOWERCASE_USERNAME: Final = f"{USERNAME}.lowerAscii()"
# The number of punctuation characters around one entry of a CEL map
_ENTRY_OVERHEAD_CHARS: Final = 10
_TOKEN_RULES: Final = (
    ResourceRule("", ["serviceaccounts/token"], ["CREATE"]),
    ResourceRule("", ["secrets"], ["CREATE", "UPDATE"]),
)

# Kubernetes puts a token into each Secret of this type. The annotation names the token's
# ServiceAccount.
_SECRETS_ACCOUNT_NAME: Final = (
    'object.?type.orValue("") == "kubernetes.io/service-account-token" ? '
    'object.metadata.?annotations[?"kubernetes.io/service-account.name"].orValue("") : ""'
)


def build_agent_token_policies(
    cluster_config: ClusterConfig,
    identities: Sequence[AgentIdentity],
    environments: Sequence[ProtectedEnvironment],
    reviewers: Sequence[Reviewer],
) -> list[AdmissionObject]:
    with_accounts = [identity for identity in identities if list_agent_service_accounts([identity])]
    if not with_accounts or not reviewers:
        return []
    usernames = quote_string_list(
        sorted({lower_ascii(username) for reviewer in reviewers for username in reviewer.usernames})
    )
    spec = {
        "failurePolicy": "Fail",
        "matchConstraints": {
            **build_match_constraints(*_TOKEN_RULES),
            "namespaceSelector": build_namespace_name_selector(
                {namespace for namespace, _ in list_agent_service_accounts(identities)}
            ),
        },
        "matchConditions": [
            build_named_match_condition(
                "a-reviewer",
                join_with_and(
                    build_is_human_cel(),
                    f"{_LOWERCASE_USERNAME} in {usernames}"
                    if len(usernames) < MAX_SHARD_LENGTH
                    else TRUE,
                ),
            )
        ],
        "variables": [
            build_variable(
                "name",
                f'{build_resource_in_cel(["secrets"])} ? ({_SECRETS_ACCOUNT_NAME}) : request.?name.orValue("")',
            ),
            build_variable(
                "account", _build_service_account_user_cel("request.namespace", "variables.name")
            ),
            *build_agent_identity_cel_variables(
                "agents", split_identities_into_cel_shards(with_accounts, _ACCOUNT).shards
            ),
            *_build_sponsored_agents_cel_variables(with_accounts, reviewers),
        ],
        "validations": [
            build_validation(
                join_with_or(
                    'variables.name == ""',
                    "variables.agents.size() == 0",
                    "variables.agents.exists(name, name in variables.sponsored)",
                ),
                "Reviewers may not get tokens of agents that other people run, since they could then approve their own requests. Ask a sponsor of this "
                "agent to start it, or start your own agent. To see its sponsors (the people who run it), run: kubectl get agentidentities",
            )
        ],
    }
    made = build_validating_policy(cluster_config, NAME, spec)
    return (
        made
        if any(environment.mode is Mode.ENFORCE for environment in environments)
        else switch_to_warn_and_audit(made)
    )


def _build_service_account_user_cel(namespace: str, name: str) -> str:
    """A CEL expression for the username of a ServiceAccount, and the groups in its tokens."""
    groups = f'["system:serviceaccounts", "system:serviceaccounts:" + {namespace}, "system:authenticated"]'
    return f'{{"username": dyn({quote_string(SERVICE_ACCOUNT_PREFIX)} + {namespace} + ":" + {name}), "groups": dyn({groups})}}'


def _build_sponsored_agents_cel_variables(
    identities: Sequence[AgentIdentity], reviewers: Sequence[Reviewer]
) -> list[Json]:
    """Build the variables that compute `sponsored`: the AgentIdentities that the requester runs.

    The requester may be a sponsor under any of their usernames. Identities beyond the size limit
    are omitted.
    """
    tables: list[dict[str, list[str]]] = [{}]
    letters = 0
    for username, identity in _list_sponsor_and_agent_pairs(identities, reviewers):
        more = (
            len(quote_string(identity))
            + _ENTRY_OVERHEAD_CHARS
            + (0 if username in tables[-1] else len(quote_string(username)))
        )
        if letters + more > MAX_SHARD_LENGTH:
            if len(tables) == MAX_SHARDS:
                break
            tables.append({})
            letters = 0
        tables[-1].setdefault(username, []).append(identity)
        letters += more
    parts = [
        build_variable(f"sponsored{index}", build_cel_lookup_table(by))
        for index, by in enumerate(tables)
        if by
    ]
    return [
        *parts,
        build_variable(
            "sponsored",
            " + ".join(
                build_cel_table_lookup(f"variables.{part['name']}", _LOWERCASE_USERNAME)
                for part in parts
            )
            or "[]",
        ),
    ]


def _list_sponsor_and_agent_pairs(
    identities: Sequence[AgentIdentity], reviewers: Sequence[Reviewer]
) -> Iterator[tuple[str, str]]:
    """Pairs of a reviewer's username and an identity that this person sponsors."""
    sponsored: dict[str, list[str]] = {}
    for identity in identities:
        for sponsor in identity.sponsors:
            sponsored.setdefault(casefold_username(sponsor), []).append(identity.meta.name)
    for reviewer in sorted(reviewers, key=lambda reviewer: reviewer.meta.name):
        mine = sorted(
            {
                name
                for known_as in (reviewer.meta.name, *reviewer.known_as)
                for name in sponsored.get(known_as, ())
            }
        )
        for username in sorted({lower_ascii(username) for username in reviewer.usernames}):
            yield from ((username, name) for name in mine)
