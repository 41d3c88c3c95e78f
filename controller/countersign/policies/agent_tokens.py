"""Keeps reviewers from getting tokens of agents that somebody else runs.

With such a token, a reviewer could send a request as the agent, and then sign for it alone
(invariant 3).

The policy for reviewers only matches requests by registered reviewers, in namespaces with accounts
of agents. Kubelets and controllers, which ask for tokens all the time, never match. If there are
too many names for an expression, the policy matches more requests, never fewer.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from countersign.api.types import AgentIdentity, Mode, ProtectedEnvironment, Reviewer
from countersign.api.usernames import folded
from countersign.decision.identify import SERVICE_ACCOUNT
from countersign.kube.cel import TRUE, every, literal, literals, looked_up, some, table
from countersign.kube.document import Json
from countersign.policies.agent_label import identities_of
from countersign.policies.matching import USERNAME, Asker, is_human, lower
from countersign.policies.objects import (
    Guard,
    Rule,
    Site,
    condition,
    constraints,
    in_namespaces,
    in_trial,
    policy,
    refusal,
    resource_in,
    variable,
)
from countersign.policies.shards import MAX_SHARDS, SHARD_LETTERS, deal
from countersign.rbac.privileged_accounts import agent_accounts

NAME: Final = "countersign-agent-tokens"
_ACCOUNT: Final = Asker(
    "variables.account.username", "variables.account.groups", "variables.account.extra"
)
# A reviewer is the same person in upper and lower case (api/usernames.py).
_WHO: Final = f"{USERNAME}.lowerAscii()"
_AROUND: Final = 10  # characters around one entry of a table
_CREDENTIALS: Final = (
    Rule("", ["serviceaccounts/token"], ["CREATE"]),
    Rule("", ["secrets"], ["CREATE", "UPDATE"]),
)

# Kubernetes puts a token into each Secret of this type. The annotation names the token's account.
_SECRETS_ACCOUNT_NAME: Final = (
    'object.?type.orValue("") == "kubernetes.io/service-account-token" ? '
    'object.metadata.?annotations[?"kubernetes.io/service-account.name"].orValue("") : ""'
)


def agent_token_policies(
    site: Site,
    identities: Sequence[AgentIdentity],
    environments: Sequence[ProtectedEnvironment],
    reviewers: Sequence[Reviewer],
) -> list[Guard]:
    with_accounts = [identity for identity in identities if agent_accounts([identity])]
    if not with_accounts or not reviewers:
        return []
    usernames = literals(
        sorted({lower(username) for reviewer in reviewers for username in reviewer.usernames})
    )
    spec = {
        "failurePolicy": "Fail",
        "matchConstraints": {
            **constraints(*_CREDENTIALS),
            "namespaceSelector": in_namespaces(
                {namespace for namespace, _ in agent_accounts(identities)}
            ),
        },
        "matchConditions": [
            condition(
                "a-reviewer",
                every(
                    is_human(), f"{_WHO} in {usernames}" if len(usernames) < SHARD_LETTERS else TRUE
                ),
            )
        ],
        "variables": [
            variable(
                "name",
                f'{resource_in(["secrets"])} ? ({_SECRETS_ACCOUNT_NAME}) : request.?name.orValue("")',
            ),
            variable("account", _account("request.namespace", "variables.name")),
            *identities_of("agents", deal(with_accounts, _ACCOUNT).shards),
            *_sponsored(with_accounts, reviewers),
        ],
        "validations": [
            refusal(
                some(
                    'variables.name == ""',
                    "variables.agents.size() == 0",
                    "variables.agents.exists(name, name in variables.sponsored)",
                ),
                "Reviewers may not get tokens of agents that other people run, since they could then approve their own requests. Ask a sponsor of this "
                "agent to start it, or start your own agent.",
            )
        ],
    }
    made = policy(site, NAME, spec)
    return (
        made
        if any(environment.mode is Mode.ENFORCE for environment in environments)
        else in_trial(made)
    )


def _account(namespace: str, name: str) -> str:
    """CEL: the username of a ServiceAccount, and the groups in its tokens."""
    groups = f'["system:serviceaccounts", "system:serviceaccounts:" + {namespace}, "system:authenticated"]'
    return f'{{"username": dyn({literal(SERVICE_ACCOUNT)} + {namespace} + ":" + {name}), "groups": dyn({groups})}}'


def _sponsored(identities: Sequence[AgentIdentity], reviewers: Sequence[Reviewer]) -> list[Json]:
    """Variables that end in `sponsored`: the identities that the requester sponsors, under any of
    their usernames. Identities that do not fit are left out.
    """
    tables: list[dict[str, list[str]]] = [{}]
    letters = 0
    for username, identity in _sponsorships(identities, reviewers):
        more = (
            len(literal(identity))
            + _AROUND
            + (0 if username in tables[-1] else len(literal(username)))
        )
        if letters + more > SHARD_LETTERS:
            if len(tables) == MAX_SHARDS:
                break
            tables.append({})
            letters = 0
        tables[-1].setdefault(username, []).append(identity)
        letters += more
    parts = [variable(f"sponsored{index}", table(by)) for index, by in enumerate(tables) if by]
    return [
        *parts,
        variable(
            "sponsored",
            " + ".join(looked_up(f"variables.{part['name']}", _WHO) for part in parts) or "[]",
        ),
    ]


def _sponsorships(
    identities: Sequence[AgentIdentity], reviewers: Sequence[Reviewer]
) -> Iterator[tuple[str, str]]:
    """Pairs of a reviewer's username and an identity that this person sponsors."""
    sponsored: dict[str, list[str]] = {}
    for identity in identities:
        for sponsor in identity.sponsors:
            sponsored.setdefault(folded(sponsor), []).append(identity.meta.name)
    for reviewer in sorted(reviewers, key=lambda reviewer: reviewer.meta.name):
        mine = sorted(
            {
                name
                for known_as in (reviewer.meta.name, *reviewer.known_as)
                for name in sponsored.get(known_as, ())
            }
        )
        for username in sorted({lower(username) for username in reviewer.usernames}):
            yield from ((username, name) for name in mine)
