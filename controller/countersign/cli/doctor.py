"""`kubectl countersign doctor`: checks whether protection is in force, and lists open problems.

A dry run proves the protection. Most other findings come from the operator's reports.
"""

import json
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from functools import partial
from typing import Final

from countersign.escalation.posture.bypasses import BYPASSES
from countersign.history.entry import store_of
from countersign.kube.clock import SystemClock
from countersign.kube.document import (
    JsonObject,
    full_name_of,
    items,
    mapping,
    name_of,
    namespace_of,
    text,
)
from countersign.kube.words import listed
from countersign.resources.names import DEFAULT_ENVIRONMENT, GROUP, MANUAL
from countersign.workstation.accounts import absent_accounts, names_of
from countersign.workstation.arguments import command_parser, kubectl_of
from countersign.workstation.autorun.coverage import coverage
from countersign.workstation.cloud_accounts import open_doors
from countersign.workstation.kubectl import (
    Cluster,
    KubectlError,
    at_once,
    list_all,
    list_if_allowed,
)
from countersign.workstation.terminal import Terminal, bold, green, red, yellow

_EXAMPLES: Final = """\
  {program} doctor            check the cluster, for example after installing
  {program} doctor -o json    the same for a script, which can also read the exit status
"""
_SILENT_AFTER: Final = timedelta(minutes=1)
"""The operator renews its Lease every few seconds. The rest is for clocks that differ."""
_OPERATOR: Final = "--field-selector=metadata.name=countersign-operator"
_NAMED: Final = 3  # names that one sentence lists
_NODE_LOGS: Final = frozenset(
    {"/var/log", "/var/log/pods", "/var/log/containers", "/var/lib/docker/containers"}
)
_GOOD_IF_FALSE: Final = frozenset({"LockedDown", "GlassBroken"})
_AGAIN: Final = "run this again in a few seconds"
_REMEDIES: Final = {
    "CertificateGood": f"{MANUAL}operations.md#countersigncertificateends",
    "GlassBroken": f"if nobody agreed to this, take spec.glass out of the environment default: {MANUAL}operations.md#countersignglassbroken",
    "Held": _AGAIN,
    "RightsOfPeople": f"start it with `run`, which checks the login: {MANUAL}posture.md#logins-with-a-persons-rights",
}
"""By a condition's reason or type. Used if the operator's own sentence names no remedy."""
_CHARTS_OWN: Final = "system-namespaces"
"""The chart creates it for kube-system and the like.

With a selector in `default`, it may have none of them.
"""
_REPORTED: Final = {"environment": frozenset({"InForce"}), "agent": frozenset({"InForce", "Held"})}
"""Without these conditions, the operator has not checked the environment or agent yet."""
_INDIRECT: Final = frozenset(bypass.name for bypass in BYPASSES if not bypass.direct)


class State(StrEnum):
    """`CHECK`: protection is in force, and a person should look at this."""

    OK = "ok"
    CHECK = "check"
    FAILED = "failed"


@dataclass(frozen=True, slots=True)
class Finding:
    state: State
    message: str
    remedy: str = ""
    details: tuple[str, ...] = ()


def doctor_command(arguments: Sequence[str]) -> int:
    """Exit status 0: protection is in force. 1: it is not, or that could not be proven."""
    parser = command_parser(
        "doctor",
        "Check whether protection is in force, which problems are open, and what to do about them.",
        _EXAMPLES,
    )
    parser.add_argument("-o", "--output", choices=["json"], help="print the findings as JSON")
    options = parser.parse_args(arguments)
    findings = examine(kubectl_of(options), SystemClock().now())
    findings += [Finding(State.CHECK if each.remedy else State.OK, *each) for each in coverage()]
    in_force = all(finding.state is not State.FAILED for finding in findings)
    terminal = Terminal()
    if options.output:
        terminal.say(
            json.dumps(
                {"inForce": in_force, "findings": [asdict(finding) for finding in findings]},
                indent=2,
            )
        )
    else:
        show(findings, terminal)
    return 0 if in_force else 1


def show(findings: Iterable[Finding], terminal: Terminal) -> None:
    colour = {State.OK: green, State.CHECK: yellow, State.FAILED: red}
    for finding in findings:
        terminal.say(colour[finding.state](f"{finding.state.upper():<8}"), finding.message)
        for detail in finding.details:
            terminal.say(f"{'':<10}{detail}")
        if finding.remedy:
            terminal.say(f"{'':<8}", bold("Remedy: "), finding.remedy)


def examine(cluster: Cluster, now: datetime) -> list[Finding]:
    """The proof comes first. Raises KubectlError if Countersign's own objects cannot be read."""
    environments, identities, *others = at_once(
        partial(list_all, cluster, f"protectedenvironments.{GROUP}"),
        partial(list_all, cluster, f"agentidentities.{GROUP}"),
        partial(list_if_allowed, cluster, "namespaces"),
        partial(list_if_allowed, cluster, "clusterrolebindings", _OPERATOR),
        partial(
            list_if_allowed, cluster, "leases.coordination.k8s.io", "--all-namespaces", _OPERATOR
        ),
        partial(
            list_if_allowed,
            cluster,
            "deployments.apps",
            "--all-namespaces",
            "--selector=app.kubernetes.io/part-of=countersign",
        ),
        partial(list_if_allowed, cluster, "daemonsets.apps", "--all-namespaces"),
        partial(
            list_all, cluster, f"changerequests.{GROUP}", "--field-selector=status.outcome=Approved"
        ),
        partial(list_if_allowed, cluster, "serviceaccounts", "--all-namespaces"),
    )
    namespaces, bindings, leases, deployments, collectors, approved, service_accounts = others
    accounts = names_of(service_accounts)
    # Not that of the Lease: agents could write one with its name elsewhere.
    own_namespace = next(
        (
            text(subject, "namespace")
            for each in bindings or ()
            for subject in items(each, "subjects")
        ),
        "countersign",
    )
    avoid = {own_namespace, *(text(request, "spec", "target", "name") for request in approved)}
    absent = (
        {}
        if accounts is None
        else {name_of(each): absent_accounts(each, accounts) for each in identities}
    )
    # An agent that exists proves more.
    identities = sorted(identities, key=lambda each: bool(absent.get(name_of(each))))
    empty = set() if namespaces is None else _without_namespaces(environments, namespaces)
    people = _people([each for each in environments if name_of(each) not in empty])
    ours = [each for each in deployments or () if namespace_of(each) == own_namespace]
    proof = _proof(cluster, environments, identities, namespaces or (), avoid, own_namespace)
    return [
        proof,
        # Else nobody is held back.
        *([] if proof.state is State.FAILED and people.state is State.OK else [people]),
        *_absent(absent, accounts),
        *_operator(None if bindings is None else leases, own_namespace, now),
        *_pods(ours, own_namespace),
        *_conditions(environments, "environment"),
        *_empty(sorted(empty - {_CHARTS_OWN})),
        *_without_protect(environments),
        *_owners(namespaces or (), ours),
        *_conditions(identities, "agent"),
        *_bypasses(identities),
        *_history(identities, store_of(own_namespace)),
        *_accounts(environments),
        *(
            Finding(State.CHECK, *each)
            for each in open_doors(service_accounts or (), environments, namespaces or ())
        ),
        _collected(collectors, own_namespace),
    ]


def _people(environments: Sequence[JsonObject]) -> Finding:
    """Most coding agents use the login of the person who started them."""
    if holding := _holding_people(environments):
        where = listed([name_of(each) for each in holding], _NAMED)
        return Finding(
            State.OK,
            f"People are held back too, and so are AI agents that use a person's login: environment {where}.",
        )
    return Finding(
        State.CHECK,
        "People are not held back. So AI agents that use a person's login are not held back either.",
        "hold people back in production, too: kubectl countersign protect NAMESPACE --from People. "
        "Elsewhere a touch of their own key is enough: --people-confirm. "
        f"Then give agents logins of their own: {MANUAL}install.md#whose-login-do-your-agents-use",
    )


def _holding_people(environments: Iterable[JsonObject]) -> list[JsonObject]:
    return [
        each
        for each in environments
        if text(each, "spec", "protectFrom") != "Agents" and text(each, "spec", "mode") != "Audit"
    ]


def _without_protect(environments: Iterable[JsonObject]) -> Iterator[Finding]:
    """Before `protect` existed, these held only data back.

    Newer ones look the same, so this is no problem to check.
    """
    lines = []
    for each in _holding_people(environments):
        if not text(each, "spec", "protect"):
            name = name_of(each)
            is_charts = (
                text(each, "metadata", "labels", "app.kubernetes.io/part-of") == "countersign"
            )
            patch = f"""kubectl patch protectedenvironments.{GROUP} {name} --type=merge -p '{{"spec":{{"protect":"Data"}}}}'"""
            lines.append(
                f"{name}: {'upgrade the chart with --set default.protect=Data' if is_charts else patch}"
            )
    if lines:
        said = "Without spec.protect, people also need signatures to delete or stop what runs. To hold back only data (needs signatures):"
        yield Finding(State.OK, said, details=tuple(lines))


def _owners(namespaces: Iterable[JsonObject], ours: Iterable[JsonObject]) -> Iterator[Finding]:
    """The controllers of these kinds will create more namespaces with owners.

    `ours`: the Deployments, which have the chart's value.
    """
    from countersign.resources.data_owners import NAMESPACE_FOUNDERS  # noqa: PLC0415  # as in `_proof`

    owned: dict[str, list[str]] = {}
    for namespace in namespaces:
        for owner in items(namespace, "metadata", "ownerReferences"):
            kind = f"{text(owner, 'apiVersion').rpartition('/')[0]}/{text(owner, 'kind')}".removeprefix(
                "/"
            )
            owned.setdefault(kind, []).append(name_of(namespace))
    containers = [
        container
        for each in ours
        for container in items(each, "spec", "template", "spec", "containers")
    ]
    variables = {
        text(each, "name"): text(each, "value")
        for container in containers
        for each in items(container, "env")
    }
    allowed = set(filter(None, variables.get("COUNTERSIGN_NAMESPACE_OWNERS", "").split(",")))
    details = tuple(f"{kind}: {listed(names, _NAMED)}" for kind, names in sorted(owned.items()))
    if others := owned.keys() - allowed - set(NAMESPACE_FOUNDERS):
        remedy = f"{MANUAL}refused.md#owners-and-marks-of-a-namespace"
        if listable := {kind for kind in others if "/" in kind}:
            remedy = f"upgrade the chart with --set 'namespaceOwners={{{','.join(sorted(allowed | listable))}}}': {remedy}"
        said = f"While protection is in force, only allowed kinds may own new namespaces. Check {', '.join(sorted(others))}. These own namespaces:"
        yield Finding(State.CHECK, said, remedy, details)
    elif owned:
        yield Finding(State.OK, "These kinds own namespaces, and may create more:", details=details)


def _without_namespaces(
    environments: Iterable[JsonObject], namespaces: Iterable[JsonObject]
) -> set[str]:
    from countersign.resources.schema import parse_environment, parse_namespace  # noqa: PLC0415  # as in `_proof`

    there = [(found.meta.name, found.labels) for found in map(parse_namespace, namespaces)]
    parsed = map(parse_environment, environments)
    return {
        each.meta.name for each in parsed if not any(each.covers(*namespace) for namespace in there)
    }


def _empty(names: Sequence[str]) -> Iterator[Finding]:
    if names:
        remedy = "compare its spec.namespaces with: kubectl get namespaces --show-labels"
        yield Finding(
            State.CHECK,
            f"environment {listed(names, _NAMED)}: It has no namespace, so it protects nothing.",
            remedy,
        )


def _absent(
    absent: Mapping[str, Sequence[str]], accounts: Collection[str] | None
) -> Iterator[Finding]:
    """`absent`: for each agent, what is said of accounts that do not exist."""
    if accounts is None:
        yield Finding(
            State.CHECK,
            "You may not list ServiceAccounts, so it is unknown whether those of the agents exist.",
        )
    for agent, sentences in absent.items():
        for sentence in sentences:
            yield Finding(
                State.CHECK,
                f"agent {agent}: {sentence}",
                f"name the right one: kubectl edit agentidentities.{GROUP} {agent}",
            )


def _proof(
    cluster: Cluster,
    environments: Sequence[JsonObject],
    identities: Sequence[JsonObject],
    namespaces: Sequence[JsonObject],
    avoid: set[str],
    own_namespace: str,
) -> Finding:
    from countersign.cli.dry_deletion import CREATE_DEFAULT, NO_DEFAULT, AttemptOutcome, choose  # noqa: PLC0415  # `--help` does without the schemas, which take long to load
    from countersign.resources.schema import (  # noqa: PLC0415  # as above
        parse_agent_identity,
        parse_environment,
        parse_namespace,
    )

    helm_test = f"helm test countersign -n {own_namespace}, which proves it with its own agent"
    if not identities:
        return Finding(
            State.FAILED,
            "No agent is registered, so no agent is held back.",
            f"register each one as an AgentIdentity: {MANUAL}install.md",
        )
    if all(name_of(each) != DEFAULT_ENVIRONMENT for each in environments):
        return Finding(State.FAILED, NO_DEFAULT, CREATE_DEFAULT)
    deletion = choose(
        list(map(parse_agent_identity, identities)),
        list(map(parse_environment, environments)),
        list(map(parse_namespace, namespaces)),
        avoid,
    )
    if deletion is None:
        return Finding(
            State.FAILED, "Not proven: you see no protected namespace to try it on.", helm_test
        )
    attempt = deletion.ask(cluster)
    agent, where = deletion.agent, deletion.environment.meta.name
    match attempt.outcome:
        case AttemptOutcome.HELD:
            said = f"Protection is in force: agent {agent} may not delete the namespace {deletion.namespace} (proven by a dry run)."
            return Finding(State.OK, said)
        case AttemptOutcome.RECORDED:
            said = f"NOT IN FORCE: the environment {where} is in Audit mode. An agent's deletion is recorded, not refused."
            return Finding(State.FAILED, said, f"set its mode to Enforce: {MANUAL}trying.md")
        case AttemptOutcome.NOT_ALLOWED:
            return Finding(
                State.FAILED,
                f"Not proven: you may not act as the agent {agent} (impersonate).",
                helm_test,
            )
        case _:
            registered = attempt.outcome is not AttemptOutcome.LET_THROUGH or _is_registered(
                cluster
            )
            return Finding(
                State.FAILED,
                attempt.failure(
                    agent, deletion.environment, registered=registered, namespace=own_namespace
                ),
            )


def _is_registered(cluster: Cluster) -> bool:
    try:
        cluster.read("get", "validatingwebhookconfigurations", "countersign")
    except KubectlError as error:
        return not error.not_found
    return True


def _operator(
    leases: Sequence[JsonObject] | None, own_namespace: str, now: datetime
) -> Iterator[Finding]:
    """Warns if no operator is running, since its reports may then be out of date."""
    if leases is None:
        return
    own = next((each for each in leases if namespace_of(each) == own_namespace), {})
    renewed = text(own, "spec", "renewTime") if text(own, "spec", "holderIdentity") else ""
    if not renewed or now - datetime.fromisoformat(renewed) > _SILENT_AFTER:
        said = "No operator is running. The next findings may be out of date, and new settings have no effect yet."
        yield Finding(
            State.CHECK,
            said,
            f"kubectl -n {own_namespace} get pods; {MANUAL}operations.md#countersignnoleader",
        )


def _pods(deployments: Iterable[JsonObject], own_namespace: str) -> Iterator[Finding]:
    """While one pod works, everything does: nothing else here would tell that the other has been
    down for weeks.
    """
    counted = [
        (
            each,
            mapping(each, "status").get("readyReplicas", 0),
            mapping(each, "spec").get("replicas", 1),
        )
        for each in deployments
    ]
    if missing := [
        f"{name_of(each)} ({ready} of {wanted})"
        for each, ready, wanted in counted
        if ready < wanted
    ]:
        remedy = (
            f"kubectl -n {own_namespace} get pods; {MANUAL}operations.md#countersignreplicadown"
        )
        yield Finding(
            State.CHECK,
            f"Not all pods are ready: {', '.join(missing)}. The next fault may be an outage.",
            remedy,
        )


def _conditions(objects: Sequence[JsonObject], called: str) -> Iterator[Finding]:
    """The operator's conditions of environments or agents.

    Objects with the same message share one finding.
    """
    said: dict[Finding, list[str]] = {}
    for each in objects:
        name = name_of(each)
        if not _REPORTED[called] <= _reported(each).keys():
            said.setdefault(
                Finding(State.CHECK, "Not known yet: the operator has not assessed it.", _AGAIN), []
            ).append(name)
        for condition in items(each, "status", "conditions"):
            kind, status, message = (text(condition, key) for key in ("type", "status", "message"))
            if (
                status == ("False" if kind in _GOOD_IF_FALSE else "True")
                and text(condition, "reason") != "Announced"
            ):
                finding = Finding(State.OK, message)
            elif kind == "Held" and status == "False":
                continue  # `_bypasses` reports this, with remedies
            else:
                remedy = _REMEDIES.get(text(condition, "reason")) or _REMEDIES.get(kind, "")
                finding = Finding(
                    State.FAILED if kind == "InForce" else State.CHECK, message, remedy
                )
            said.setdefault(finding, []).append(name)
        if text(each, "spec", "mode") == "Audit":
            audit = Finding(
                State.CHECK,
                "It is in Audit mode: it records, and refuses nothing.",
                f"{MANUAL}trying.md",
            )
            said.setdefault(audit, []).append(name)
    for finding, names in said.items():
        if called == "environment" or finding.state is not State.OK:
            yield Finding(
                finding.state,
                f"{called} {listed(names, _NAMED)}: {finding.message}",
                finding.remedy,
            )


def _reported(each: JsonObject) -> dict[str, str]:
    """The status of each condition, without conditions about an older version of the object."""
    generation = mapping(each, "metadata").get("generation")
    current = [
        found
        for found in items(each, "status", "conditions")
        if found.get("observedGeneration") == generation
    ]
    return {text(condition, "type"): text(condition, "status") for condition in current}


def _bypasses(identities: Sequence[JsonObject]) -> Iterator[Finding]:
    """Direct bypasses need a person's attention.

    Indirect ones are normal: the chart's own role for agents has some.
    """
    direct: dict[str, list[str]] = {}
    indirect: dict[str, None] = {}  # a dict, so that the gravest stay first
    for identity in identities:
        for sentence in map(str, items(identity, "status", "bypasses")):
            if (name := sentence.partition(" ")[0]) in _INDIRECT:
                indirect[name] = None
            else:
                direct.setdefault(sentence, []).append(name_of(identity))
    for sentence, names in direct.items():
        said, _, remedy = sentence.partition(" Remedy: ")
        yield Finding(
            State.CHECK, f"agent {listed(names, _NAMED)} can bypass Countersign: {said}", remedy
        )
    if identities and all(_reported(identity).get("Held") == "True" for identity in identities):
        more = (
            f" Rights for ordinary work open indirect ones: {', '.join(indirect)} ({MANUAL}posture.md#bypasses)."
            if indirect
            else ""
        )
        yield Finding(State.OK, f"The agents' rights open no direct bypass of Countersign.{more}")


def _history(identities: Sequence[JsonObject], store: str) -> Iterator[Finding]:
    def reads(sentence: str) -> bool:
        name, *where = sentence.partition(":")[0].replace(",", " ").split()
        return name == "CanReadSecrets" and (where == ["everywhere"] or store in where)

    if names := [
        name_of(each) for each in identities if any(map(reads, items(each, "status", "bypasses")))
    ]:
        said = f"agent {listed(names, _NAMED)} can read the old values of Secrets in the namespace {store}."
        yield Finding(
            State.CHECK,
            said,
            f"grant Secrets by Roles in the agent's own namespaces: {MANUAL}undo.md#the-store",
        )


def _accounts(environments: Sequence[JsonObject]) -> Iterator[Finding]:
    default = next((each for each in environments if name_of(each) == DEFAULT_ENVIRONMENT), {})
    if stronger := tuple(map(str, items(default, "status", "strongerAccounts"))):
        said = "These accounts are not registered as agents, and may do more than agents:"
        remedy = f"if an AI agent uses one of them, register it as an AgentIdentity: {MANUAL}profiles.md#a-stronger-account"
        yield Finding(State.CHECK, said, remedy, stronger)


def _collected(daemon_sets: Sequence[JsonObject] | None, own_namespace: str) -> Finding:
    """Whether something collects the decision log.

    Log collectors have many names, but all of them read the same folders on the nodes.
    """
    remedy = (
        f"ship the output of the pods in {own_namespace}: {MANUAL}operations.md#the-decision-log"
    )
    if daemon_sets is None:
        return Finding(
            State.CHECK,
            "You may not list DaemonSets, so it is unknown whether anything ships the decision log.",
            remedy,
        )
    found = [full_name_of(each) for each in daemon_sets if _reads_logs(each)]
    if not found:
        return Finding(
            State.CHECK,
            "Nothing on the nodes collects logs: the decision log is lost with its pods.",
            remedy,
        )
    return Finding(
        State.OK,
        f"The nodes' logs are collected by {listed(found, _NAMED)}. Check that they include the namespace {own_namespace}.",
    )


def _reads_logs(daemon_set: JsonObject) -> bool:
    volumes = items(daemon_set, "spec", "template", "spec", "volumes")
    is_running = bool(mapping(daemon_set, "status").get("numberReady"))
    return is_running and any(
        text(volume, "hostPath", "path").rstrip("/") in _NODE_LOGS for volume in volumes
    )
