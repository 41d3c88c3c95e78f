"""`kubectl countersign doctor`: checks whether protection is in force, and lists open problems.

A dry run proves the protection. Other findings come from the operator's reports, and from
doctor_setup.py.
"""

from collections.abc import Iterator, Sequence
from dataclasses import asdict, replace
from datetime import datetime
from functools import partial
from typing import Final

from countersign.api.names import DEFAULT_ENVIRONMENT, GROUP, MANUAL
from countersign.api.retention import HISTORY_WRITABLE
from countersign.api.views import AgentView, EnvironmentView, read_agent, read_environment
from countersign.cli.accounts import absent_accounts, names_of
from countersign.cli.arguments import command_parser, kubectl_of
from countersign.cli.commands.doctor_labels import check_labelling
from countersign.cli.commands.doctor_output import show_findings, show_summary
from countersign.cli.commands.doctor_setup import (
    NAMED,
    ClusterCheck,
    ClusterObjects,
    Finding,
    State,
    WorkstationCheck,
    check_accounts,
    check_empty,
    check_log_collector,
    check_operator,
    check_owners,
    check_people,
    check_pods,
    check_protect,
    without_namespaces,
)
from countersign.cli.kubectl import (
    Cluster,
    KubectlError,
    at_once,
    list_all,
    list_if_allowed,
)
from countersign.cli.output import add_output_flag, print_document
from countersign.cli.suspended_agents import check_suspensions
from countersign.cli.terminal import Terminal
from countersign.kube.clock import SystemClock
from countersign.kube.document import (
    JsonObject,
    items,
    name_of,
    namespace_of,
    text,
)
from countersign.kube.words import listed
from countersign.presentation.request_view import read_request
from countersign.rbac.bypasses import BYPASSES

_EXAMPLES: Final = """\
  {program} doctor            check the cluster, for example after installing
  {program} doctor --strict   in CI: also fail while an agent can bypass Countersign
  {program} doctor -o json    print the findings for a script
"""
_OPERATOR: Final = "--field-selector=metadata.name=countersign-operator"
_GOOD_IF_FALSE: Final = frozenset({"LockedDown", "GlassBroken"})
_AGAIN: Final = "run doctor again in a few seconds"
_REMEDIES: Final = {
    "CertificateGood": f"{MANUAL}operations.md#countersigncertificateends",
    "GlassBroken": f"if this break-glass access was not authorized, remove spec.glass from ProtectedEnvironment default: {MANUAL}operations.md#countersignglassbroken",
    "Held": _AGAIN,
    "RightsOfPeople": f"start the agent with `kubectl countersign run`, which checks its credentials: {MANUAL}posture.md#logins-with-a-persons-rights",
}
"""By a condition's reason or type. Used if the operator's own sentence names no remedy."""
_CHARTS_OWN: Final = "system-namespaces"
"""The chart creates it for kube-system and the like.

With a selector in `default`, it may have none of them.
"""
_REPORTED: Final = {"environment": frozenset({"InForce"}), "agent": frozenset({"InForce", "Held"})}
"""Without these conditions, the operator has not checked the environment or agent yet."""
_INDIRECT: Final = frozenset(bypass.name for bypass in BYPASSES if not bypass.direct)


def doctor_command(
    arguments: Sequence[str],
    cluster_checks: Sequence[ClusterCheck] = (),
    workstation_checks: Sequence[WorkstationCheck] = (),
) -> int:
    """Exit status 0: protection is in force. 1: it is not, or that could not be proven.

    With `--strict`, an open bypass also gives 1.
    """
    parser = command_parser(
        "doctor",
        "Verify with a dry run that protection is in force, and list open problems with their remedies. The exit status is 1 if a check fails; warnings change it only with --strict.",
        _EXAMPLES,
    )
    add_output_flag(parser, "the findings")
    parser.add_argument(
        "--strict",
        action="store_true",
        help="also exit with status 1 if a bypass is open, or could not be ruled out",
    )
    options = parser.parse_args(arguments)
    findings = examine(kubectl_of(options), SystemClock().now(), cluster_checks)
    findings += [finding for check in workstation_checks for finding in check()]
    bypasses = sum(finding.bypass for finding in findings)
    in_force = all(finding.state is not State.FAILED for finding in findings)
    if options.output:
        document = {
            "inForce": in_force,
            "openBypasses": bypasses,
            "findings": [asdict(finding) for finding in findings],
        }
        print_document(document, options.output)
    else:
        show_findings(findings, Terminal())
        show_summary(findings, Terminal(), strict=options.strict)
    return 0 if in_force and not (options.strict and bypasses) else 1


def examine(cluster: Cluster, now: datetime, checks: Sequence[ClusterCheck] = ()) -> list[Finding]:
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
    # The binding names our namespace. An agent could create a Lease of our name anywhere.
    own_namespace = next(
        (
            text(subject, "namespace")
            for each in bindings or ()
            for subject in items(each, "subjects")
        ),
        "countersign",
    )
    avoid = {own_namespace, *(read_request(request).target.name for request in approved)}
    absent = (
        {}
        if accounts is None
        else {name_of(each): absent_accounts(each, accounts) for each in identities}
    )
    # An agent that exists proves more.
    identities = sorted(identities, key=lambda each: bool(absent.get(name_of(each))))
    empty = set() if namespaces is None else without_namespaces(environments, namespaces)
    people = check_people([each for each in environments if name_of(each) not in empty])
    ours = [each for each in deployments or () if namespace_of(each) == own_namespace]
    proof = _proof(cluster, environments, identities, namespaces or (), avoid, own_namespace)
    agents = list(map(read_agent, identities))
    objects = ClusterObjects(
        own_namespace, environments, identities, namespaces or (), service_accounts or ()
    )
    return [
        proof,
        # Without a proof, do not claim that people are held back.
        *([] if proof.state is State.FAILED and people.state is State.OK else [people]),
        *(
            ()
            if proof.state is State.FAILED
            else check_labelling(cluster, identities, own_namespace)
        ),
        *check_accounts(absent, accounts),
        *check_operator(None if bindings is None else leases, own_namespace, now),
        *check_pods(ours, own_namespace),
        *_conditions(list(map(read_environment, environments)), "environment"),
        *check_empty(sorted(empty - {_CHARTS_OWN})),
        *check_protect(environments),
        *check_owners(namespaces or (), ours),
        *_conditions(agents, "agent"),
        *check_suspensions(identities),
        *_bypasses(agents),
        *_accounts(environments),
        *(finding for check in checks for finding in check(objects)),
        check_log_collector(collectors, own_namespace),
    ]


def _proof(
    cluster: Cluster,
    environments: Sequence[JsonObject],
    identities: Sequence[JsonObject],
    namespaces: Sequence[JsonObject],
    avoid: set[str],
    own_namespace: str,
) -> Finding:
    from countersign.api.v1alpha1 import (  # noqa: PLC0415  # as above
        parse_agent_identity,
        parse_environment,
        parse_namespace,
    )
    from countersign.cli.dry_run_deletion import CREATE_DEFAULT, NO_DEFAULT, AttemptOutcome, choose  # noqa: PLC0415  # `--help` does without the schemas, which take long to load

    helm_test = f"run `helm test countersign -n {own_namespace}`, which verifies protection with a temporary agent"
    if not identities:
        return Finding(
            State.FAILED,
            "No agent is registered, so no agent needs approval.",
            f"register each agent with `kubectl countersign add agent NAME`: {MANUAL}install.md",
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
            State.FAILED,
            "Protection is not verified: you cannot see any protected namespace to test it on.",
            helm_test,
        )
    attempt = deletion.ask(cluster)
    agent, where = deletion.agent, deletion.environment.meta.name
    match attempt.outcome:
        case AttemptOutcome.HELD:
            said = f"Protection is in force: agent {agent} may not delete the namespace {deletion.namespace} (verified by a dry run)."
            return Finding(State.OK, said)
        case AttemptOutcome.RECORDED:
            said = f"NOT IN FORCE: the environment {where} is in Audit mode. An agent's deletion is recorded, but not denied."
            return Finding(State.FAILED, said, f"set its mode to Enforce: {MANUAL}trying.md")
        case AttemptOutcome.NOT_ALLOWED:
            return Finding(
                State.FAILED,
                f"Protection is not verified: you do not have permission to impersonate agent {agent}.",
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


def _conditions(objects: Sequence[AgentView | EnvironmentView], called: str) -> Iterator[Finding]:
    """The operator's conditions of environments or agents.

    Objects with the same message share one finding.
    """
    said: dict[Finding, list[str]] = {}
    for each in objects:
        name = each.name
        if not _REPORTED[called] <= each.conditions.current.keys():
            unknown = "The operator has not checked it yet."
            said.setdefault(Finding(State.CHECK, unknown, _AGAIN, bypass=True), []).append(name)
        for kind, (status, reason, message, _) in each.conditions.by_type.items():
            if kind == HISTORY_WRITABLE:
                continue  # `check_store` reports this
            if status == ("False" if kind in _GOOD_IF_FALSE else "True") and reason != "Announced":
                finding = Finding(State.OK, message)
            elif kind in ("Held", "Suspended") and status == "False":
                continue  # `_bypasses` and `check_suspensions` report these, with remedies
            else:
                remedy = _REMEDIES.get(reason) or _REMEDIES.get(kind, "")
                finding = Finding(
                    State.FAILED if kind == "InForce" else State.CHECK,
                    message,
                    remedy,
                    bypass=kind == "Held",
                )
            said.setdefault(finding, []).append(name)
        if isinstance(each, EnvironmentView) and each.is_audit:
            audit = Finding(
                State.CHECK,
                "It is in Audit mode, so changes that would require approval are recorded and allowed.",
                f"when your trial is over, set its spec.mode to Enforce: {MANUAL}trying.md",
            )
            said.setdefault(audit, []).append(name)
    for finding, names in said.items():
        if called == "environment" or finding.state is not State.OK:
            yield replace(finding, message=f"{called} {listed(names, NAMED)}: {finding.message}")


def _bypasses(identities: Sequence[AgentView]) -> Iterator[Finding]:
    """Direct bypasses need a person's attention.

    Indirect ones are normal: the chart's own role for agents has some.
    """
    direct: dict[tuple[str, str], list[str]] = {}
    indirect: dict[str, None] = {}  # a dict, so that the gravest stay first
    for identity in identities:
        for bypass in identity.bypasses:
            if bypass.name in _INDIRECT:
                indirect[bypass.name] = None
            else:
                direct.setdefault((bypass.description, bypass.remedy), []).append(identity.name)
    for (said, remedy), names in direct.items():
        yield Finding(
            State.CHECK,
            f"agent {listed(names, NAMED)} can bypass Countersign: {said}",
            remedy,
            bypass=True,
        )
    held = [identity.conditions.current.get("Held") for identity in identities]
    if held and all(each and each.status == "True" for each in held):
        more = (
            f" Permissions for everyday work allow these indirect ones: {', '.join(indirect)} ({MANUAL}posture.md#bypasses)."
            if indirect
            else ""
        )
        yield Finding(
            State.OK, f"The agents' permissions allow no direct bypass of Countersign.{more}"
        )


def _accounts(environments: Sequence[JsonObject]) -> Iterator[Finding]:
    default = next((each for each in environments if name_of(each) == DEFAULT_ENVIRONMENT), {})
    if stronger := read_environment(default).privileged_accounts:
        said = "These privileged ServiceAccounts are not registered as agents, and may do more than agents:"
        remedy = f"if an AI agent uses one of them, register it as an AgentIdentity: {MANUAL}profiles.md#a-stronger-account"
        yield Finding(State.CHECK, said, remedy, stronger)
