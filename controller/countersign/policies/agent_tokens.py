"""Admission policies that prevent reviewers from getting tokens of agents that they do not sponsor.

With such a token, a reviewer could send a request as the agent, and then approve it alone
(invariant "people, not usernames").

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
    cel,
    quote_string,
    quote_string_list,
)
from countersign.policies.agent_label import build_agent_identity_cel_variables
from countersign.policies.matching import IS_HUMAN, USERNAME, RequesterFields, lower_ascii
from countersign.policies.objects import (
    AdmissionObject,
    ClusterConfig,
    ResourceRule,
    build_match_constraints,
    build_named_match_condition,
    build_namespace_name_selector,
    build_validating_policy,
    build_validation,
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
    is_listed = f"{_LOWERCASE_USERNAME} in {usernames}"
    if len(usernames) >= MAX_SHARD_LENGTH:
        is_listed = TRUE
    spec = {
        "failurePolicy": "Fail",
        "matchConstraints": {
            **build_match_constraints(*_TOKEN_RULES),
            "namespaceSelector": build_namespace_name_selector(
                {namespace for namespace, _ in list_agent_service_accounts(identities)}
            ),
        },
        "matchConditions": [
            build_named_match_condition("a-reviewer", cel(t"{IS_HUMAN:cel} && {is_listed:cel}"))
        ],
        "variables": {
            "name": cel(t"""
                request.resource.resource != "secrets" ? request.?name.orValue("")
                // Kubernetes puts a token into each Secret of this type. The annotation names the
                // token's ServiceAccount.
                : object.?type.orValue("") == "kubernetes.io/service-account-token"
                  ? object.metadata.?annotations[?"kubernetes.io/service-account.name"].orValue("")
                : ""
            """),
            "account": cel(t"""
                // The username of that ServiceAccount, and the groups in its tokens.
                {{"username": dyn({SERVICE_ACCOUNT_PREFIX} + request.namespace + ":" + variables.name),
                  "groups": dyn(["system:serviceaccounts", "system:serviceaccounts:" + request.namespace, "system:authenticated"])}}
            """),
            **build_agent_identity_cel_variables(
                split_identities_into_cel_shards(with_accounts, _ACCOUNT).shards
            ),
            **_build_sponsored_agents_cel_variables(with_accounts, reviewers),
        },
        "validations": [
            build_validation(
                cel(t"""
                    variables.name == ""
                    || variables.agents.size() == 0
                    || variables.agents.exists(name, name in variables.sponsored)
                """),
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


def _build_sponsored_agents_cel_variables(
    identities: Sequence[AgentIdentity], reviewers: Sequence[Reviewer]
) -> dict[str, str]:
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
    parts = {
        f"sponsored{index}": build_cel_lookup_table(by) for index, by in enumerate(tables) if by
    }
    lookups = [build_cel_table_lookup(f"variables.{name}", _LOWERCASE_USERNAME) for name in parts]
    return {**parts, "sponsored": " + ".join(lookups) or "[]"}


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
