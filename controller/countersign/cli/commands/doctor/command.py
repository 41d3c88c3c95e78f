"""`kubectl countersign doctor`: checks whether protection is in force, and lists open problems.

A dry-run deletion proves the protection (proof.py). Other findings come from the status that
the operator writes, and from the other doctor_*.py files.

An agent's condition Held is True if the operator has found no direct bypass, False if it has found
one, and Unknown if it cannot tell.
"""

from collections.abc import Iterator, Sequence
from dataclasses import asdict, replace
from datetime import datetime
from functools import partial
from typing import Final

from countersign.api.deployers import identify_gitops_tool
from countersign.api.history import get_history_namespace
from countersign.api.names import (
    DEFAULT_ENVIRONMENT,
    GROUP,
    MANUAL,
    NAMESPACES_LABELLED,
    WATCH_STOPPED,
)
from countersign.api.retention import HISTORY_WRITABLE
from countersign.api.status_types import ReportedBypass, StatusCondition
from countersign.api.views import AgentView, EnvironmentView, read_agent, read_environment
from countersign.cli.arguments import build_command_parser, build_kubectl
from countersign.cli.cluster.kubectl import (
    KubectlClient,
    list_if_allowed,
    list_objects,
    run_concurrently,
)
from countersign.cli.commands.doctor.gitops import (
    check_agents_access_to_gitops_secrets,
    warn_of_privileged_gitops_accounts,
)
from countersign.cli.commands.doctor.labels import check_agent_objects_get_labelled
from countersign.cli.commands.doctor.output import show_findings, show_summary
from countersign.cli.commands.doctor.setup import (
    MAX_NAMES_LISTED,
    ClusterCheck,
    ClusterObjects,
    Finding,
    FindingState,
    WorkstationCheck,
    check_agent_service_accounts,
    check_humans_require_approval,
    check_log_collector,
    check_namespace_owners,
    check_operator_running,
    check_own_username,
    check_own_work,
    check_pods_ready,
    find_environments_without_namespaces,
    warn_of_environments_without_namespaces,
)
from countersign.cli.commands.suspended_agents import check_suspensions
from countersign.cli.console.output import add_output_flag, print_document
from countersign.cli.console.terminal import Terminal
from countersign.cli.registering.accounts import collect_namespaced_names, describe_missing_accounts
from countersign.kube.clock import SystemClock
from countersign.kube.document import JsonObject, get_name, get_namespace
from countersign.kube.owner import get_operator_namespace
from countersign.kube.words import format_truncated_list
from countersign.presentation.request_view import parse_change_request_view
from countersign.rbac.bypasses import BYPASSES

_EXAMPLES: Final = """\
  {program} doctor            check the cluster, for example after installing
  {program} doctor --strict   in CI: also fail while an agent can bypass Countersign
  {program} doctor -o json    print the findings for a script
"""
_OPERATOR_SELECTOR: Final = "--field-selector=metadata.name=countersign-operator"
_GOOD_IF_FALSE: Final = frozenset({"LockedDown", "GlassBroken"})
_FAILED_UNLESS_TRUE: Final = frozenset({"InForce", NAMESPACES_LABELLED})
_RETRY_REMEDY: Final = "run doctor again in a few seconds"
_REMEDIES: Final = {
    "CertificateGood": f"{MANUAL}operations.md#countersigncertificateends",
    "GlassBroken": f"if this break-glass access was not authorized, remove spec.glass from ProtectedEnvironment default: {MANUAL}operations.md#countersignglassbroken",
    "WritesFail": f"exempt Countersign from the policy or quota named above, or repair its permissions with helm upgrade: {MANUAL}reference/decision-log.md#the-stored-log",
    "ObjectsReadable": f"correct these objects, or upgrade Countersign if they have newer fields: {MANUAL}operations.md#an-object-cannot-be-read",
    "Held": _RETRY_REMEDY,
    "GroupsUnknown": f"check that neither its groups nor your cloud give it a permission that bypasses Countersign: {MANUAL}agents/ci.md#register-the-agent",
    "RightsOfPeople": f"start the agent with `kubectl countersign run`, which checks its credentials: {MANUAL}security/check-for-bypasses.md#what-the-operator-cannot-see",
}
"""Remedies by a condition's reason or type, for conditions whose own message names none."""
_SYSTEM_ENVIRONMENT: Final = "system-namespaces"
"""The environment that the chart creates for kube-system and similar namespaces.

If `default` has a selector, this environment may cover no namespace.
"""
_EXPECTED_CONDITIONS: Final = {
    "environment": frozenset({"InForce"}),
    "agent": frozenset({"InForce", "Held"}),
}
"""If these conditions are missing, the operator has not checked the environment or agent yet."""
_UNINSTALLED: Final = Finding(
    FindingState.FAILED,
    "NOT IN FORCE: Countersign is not installed, so nothing requires approval. Only its custom resources are left.",
    f"install it again: {MANUAL}installation/install.md. To remove what is left instead, see {MANUAL}installation/upgrade.md#uninstall",
)
_SEVERAL_BYPASSES_REMEDY: Final = "remove the agent from the role bindings named above, and bind the ClusterRole countersign-agent instead. For a remedy for each permission, run: kubectl countersign posture"
_INDIRECT_BYPASSES: Final = {bypass.name: bypass.lets for bypass in BYPASSES if not bypass.direct}


def doctor_command(
    arguments: Sequence[str],
    cluster_checks: Sequence[ClusterCheck] = (),
    workstation_checks: Sequence[WorkstationCheck] = (),
) -> int:
    """Exit status 0: protection is in force. 1: it is not, or that could not be proven.

    With `--strict`, an open bypass also gives 1.
    """
    parser = build_command_parser(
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
    findings = collect_findings(build_kubectl(options), SystemClock().now(), cluster_checks)
    findings += [finding for check in workstation_checks for finding in check()]
    bypasses = sum(finding.bypass for finding in findings)
    in_force = all(finding.state is not FindingState.FAILED for finding in findings)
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


def collect_findings(
    cluster: KubectlClient, now: datetime, checks: Sequence[ClusterCheck] = ()
) -> list[Finding]:
    """Runs all checks of the cluster. Unready pods come first, and then the dry-run deletion.

    1. Read the objects that several checks need. If Countersign is uninstalled, report only that.
    2. Derive the inputs of the checks from these objects.
    3. Run the checks, including `checks`, which the features bring.

    Raises KubectlError if Countersign's custom resources cannot be read.
    """
    from countersign.cli.cluster.access import fetch_rbac  # noqa: PLC0415  # Imported lazily, like the next
    from countersign.cli.commands.doctor.namespaces import (  # noqa: PLC0415  # Imported lazily, like the next
        check_agents_list_their_namespaces,
        check_audit_mode,
        check_pod_security,
    )
    from countersign.cli.commands.doctor.people import check_people  # noqa: PLC0415  # Imported lazily, like the next
    from countersign.cli.commands.doctor.proof import (  # noqa: PLC0415  # Imported lazily: the schemas are slow to load, and `--help` does not need them
        check_deletion_is_denied,
        has_webhook_configuration,
    )
    from countersign.cli.commands.doctor.secret_readers import check_secret_readers  # noqa: PLC0415  # It needs the schemas too
    from countersign.cli.commands.doctor.tokens import check_token_secrets  # noqa: PLC0415  # It needs the schemas too
    from countersign.cli.commands.doctor.unregistered import check_unregistered_agents  # noqa: PLC0415  # It needs the schemas too
    from countersign.cli.registering.write_access_gaps import check_write_access  # noqa: PLC0415  # It needs the schemas too

    # Step 1: read. `list_if_allowed` gives None if the user may not list that kind.
    environments, identities, rbac, *others = run_concurrently(
        partial(list_objects, cluster, f"protectedenvironments.{GROUP}"),
        partial(list_objects, cluster, f"agentidentities.{GROUP}"),
        partial(fetch_rbac, cluster),
        partial(list_if_allowed, cluster, "namespaces"),
        partial(list_if_allowed, cluster, "clusterrolebindings", _OPERATOR_SELECTOR),
        partial(
            list_if_allowed,
            cluster,
            "leases.coordination.k8s.io",
            "--all-namespaces",
            _OPERATOR_SELECTOR,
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
            list_objects,
            cluster,
            f"changerequests.{GROUP}",
            "--field-selector=status.outcome=Approved",
        ),
        partial(list_if_allowed, cluster, "serviceaccounts", "--all-namespaces"),
    )
    namespaces, bindings, leases, deployments, collectors, approved, service_accounts = others
    is_operator_binding_gone = bindings is not None and not bindings
    if is_operator_binding_gone and not has_webhook_configuration(cluster):
        return [_UNINSTALLED]

    # Step 2: derive the inputs
    own_namespace = _find_own_namespace(bindings or ())
    if bindings is None:
        leases = None  # The namespace is only assumed, so the operator's Lease may be elsewhere.
    own_deployments = [
        deployment for deployment in deployments or () if get_namespace(deployment) == own_namespace
    ]

    # The dry-run deletion would prove nothing in our own namespaces, or in one with an approval.
    namespaces_to_avoid = {own_namespace, get_history_namespace(own_namespace)}
    for request in approved:
        namespaces_to_avoid.add(parse_change_request_view(request).target.name)

    accounts = collect_namespaced_names(service_accounts)
    missing_accounts: dict[str, list[str]] = {}
    if accounts is not None:
        for identity in identities:
            missing_accounts[get_name(identity)] = describe_missing_accounts(identity, accounts)
    # Try agents whose ServiceAccounts exist first, because a dry-run deletion as such an agent is
    # better proof that protection works.
    identities = sorted(
        identities, key=lambda identity: bool(missing_accounts.get(get_name(identity)))
    )

    empty_environments: set[str] = set()
    if namespaces is not None:
        empty_environments = find_environments_without_namespaces(environments, namespaces)
    environments_in_use = [
        environment
        for environment in environments
        if get_name(environment) not in empty_environments
    ]
    people_finding = check_humans_require_approval(environments_in_use)
    agents = [read_agent(identity) for identity in identities]
    objects = ClusterObjects(
        own_namespace,
        environments,
        identities,
        namespaces or (),
        service_accounts or (),
        cluster,
        now,
    )

    # Step 3: run the checks
    proof = check_deletion_is_denied(cluster, objects, namespaces_to_avoid)
    has_proof_failed = proof.state is FindingState.FAILED
    operator_warnings = list(check_operator_running(leases, own_namespace, now))
    findings = [*check_pods_ready(own_deployments, own_namespace), proof, *operator_warnings]
    # If the dry-run deletion showed that protection does not work, do not report that people's
    # requests require approval.
    if not (has_proof_failed and people_finding.state is FindingState.OK):
        findings.append(people_finding)
    if not has_proof_failed:
        findings += check_agent_objects_get_labelled(cluster, identities, own_namespace)
    findings += [
        *check_own_username(cluster),
        *check_agent_service_accounts(missing_accounts, accounts),
        *check_unregistered_agents(objects, rbac),
        *_check_status_conditions(list(map(read_environment, environments)), "environment"),
        *check_audit_mode(objects),
        *warn_of_environments_without_namespaces(
            sorted(empty_environments - {_SYSTEM_ENVIRONMENT})
        ),
        check_own_work(environments),
        *check_namespace_owners(objects.namespaces, own_deployments),
        *_check_status_conditions(agents, "agent"),
        *check_people(cluster, objects, rbac, now),
        *check_suspensions(identities),
        *check_agents_list_their_namespaces(objects, rbac),
        *_warn_of_direct_bypasses(agents),
        *_report_absence_of_direct_bypasses(agents),
        *check_agents_access_to_gitops_secrets(agents, objects.service_accounts),
        *check_write_access(environments, identities, namespaces, rbac),
        *check_token_secrets(objects, rbac),
        *check_secret_readers(own_namespace, rbac),
        *check_pod_security(objects, rbac),
        *_check_privileged_accounts(environments),
    ]
    for check in checks:
        findings += check(objects)
    findings.append(check_log_collector(collectors, objects))
    return _drop_consequences(findings, is_operator_down=bool(operator_warnings))


def _find_own_namespace(operator_bindings: Sequence[JsonObject]) -> str:
    """Returns Countersign's namespace, or the default one if there is no binding to read it from.

    It comes from the operator's ClusterRoleBinding and not from its Lease, because an agent could
    create a Lease with the same name in any namespace.
    """
    return get_operator_namespace(next(iter(operator_bindings), None))


def _drop_consequences(findings: Sequence[Finding], *, is_operator_down: bool) -> list[Finding]:
    """Leaves out the warnings that only follow from another finding.

    Such a warning has the same remedy as a failure, or only waits for an operator that does not
    run.
    """
    settled = {each.remedy for each in findings if each.state is FindingState.FAILED} - {""}
    if is_operator_down:
        settled.add(_RETRY_REMEDY)
    return [
        each
        for each in findings
        if each.state is not FindingState.CHECK or each.remedy not in settled
    ]


def _check_status_conditions(
    objects: Sequence[AgentView | EnvironmentView], kind_label: str
) -> Iterator[Finding]:
    """Turns the status conditions of environments or agents into findings.

    Objects with the same message share one finding. For agents, only problems are reported.
    """
    names_by_finding: dict[Finding, list[str]] = {}
    for view in objects:
        for finding in dict.fromkeys(_list_status_findings(view, kind_label)):
            names_by_finding.setdefault(finding, []).append(view.name)
    for finding, names in names_by_finding.items():
        if kind_label == "environment" or finding.state is not FindingState.OK:
            yield replace(
                finding,
                message=f"{kind_label} {format_truncated_list(names, MAX_NAMES_LISTED)}: {finding.message}",
            )


def _list_status_findings(view: AgentView | EnvironmentView, kind_label: str) -> Iterator[Finding]:
    """Yields the findings about one environment or agent. Their messages do not name it."""
    if not _EXPECTED_CONDITIONS[kind_label] <= view.conditions.current.keys():
        unknown = "The operator has not checked it yet."
        yield Finding(FindingState.CHECK, unknown, _RETRY_REMEDY, bypass=True)
    for condition_type, condition in view.conditions.by_type.items():
        if finding := _convert_condition_to_finding(condition_type, condition):
            yield finding


def _convert_condition_to_finding(
    condition_type: str, condition: StatusCondition
) -> Finding | None:
    """Returns None for a condition that another check reports."""
    if condition.reason == WATCH_STOPPED:
        remedy = f"remove the cause of that error: {MANUAL}operations.md#countersignwatchstopped"
        return Finding(FindingState.FAILED, condition.message, remedy)
    if condition_type == HISTORY_WRITABLE:
        return None  # `check_history_writable` reports this condition
    good_status = "False" if condition_type in _GOOD_IF_FALSE else "True"
    # Break-glass that is announced deserves a warning, although it has not begun yet.
    if condition.status == good_status and condition.reason != "Announced":
        return Finding(FindingState.OK, condition.message)
    if condition_type in ("Held", "Suspended") and condition.status == "False":
        # `_warn_of_direct_bypasses` and `check_suspensions` report these conditions, with remedies
        return None
    state = FindingState.FAILED if condition_type in _FAILED_UNLESS_TRUE else FindingState.CHECK
    remedy = _REMEDIES.get(condition.reason) or _REMEDIES.get(condition_type, "")
    return Finding(state, condition.message, remedy, bypass=condition_type == "Held")


def _warn_of_direct_bypasses(agents: Sequence[AgentView]) -> Iterator[Finding]:
    """Reports the direct bypasses that the operator has listed in the agents' status.

    All bypasses that RBAC grants to an agent make one warning, and any other bypass makes a warning
    of its own. Agents with the same warning share it.
    """
    names_by_bypasses: dict[tuple[ReportedBypass, ...], list[str]] = {}
    for agent in agents:
        granted_by_rbac = []
        for bypass in agent.bypasses:
            if bypass.name in _INDIRECT_BYPASSES:
                continue
            if bypass.is_granted_by_rbac:
                granted_by_rbac.append(bypass)
            else:
                names_by_bypasses.setdefault((bypass,), []).append(agent.name)
        if granted_by_rbac:
            names_by_bypasses.setdefault(tuple(granted_by_rbac), []).append(agent.name)
    for (worst, *others), names in names_by_bypasses.items():
        yield Finding(
            FindingState.CHECK,
            f"agent {format_truncated_list(names, MAX_NAMES_LISTED)} can bypass Countersign: {worst.description}",
            _SEVERAL_BYPASSES_REMEDY if others else worst.remedy,
            tuple(bypass.description for bypass in others),
            bypass=True,
        )


def _report_absence_of_direct_bypasses(agents: Sequence[AgentView]) -> Iterator[Finding]:
    """Yields one passed check if there are agents, and the condition Held is True for them all.

    It lists their indirect bypasses. Those are normal: even the chart's own role for agents has
    some.
    """
    held_conditions = [agent.conditions.current.get("Held") for agent in agents]
    if not agents or not all(held and held.status == "True" for held in held_conditions):
        return
    # A dict serves as an ordered set, so that the most severe bypasses stay first
    indirect: dict[str, None] = {}
    for agent in agents:
        for bypass in agent.bypasses:
            if bypass.name in _INDIRECT_BYPASSES:
                indirect[bypass.name] = None
    message = "The agents' permissions allow no direct bypass of Countersign."
    if indirect:
        message += f" As is usual for everyday work ({MANUAL}security/check-for-bypasses.md#direct-and-indirect-bypasses), agents may:"
    details = tuple(_INDIRECT_BYPASSES[name] for name in indirect)
    yield Finding(FindingState.OK, message, details=details)


def _check_privileged_accounts(environments: Sequence[JsonObject]) -> Iterator[Finding]:
    default = next((each for each in environments if get_name(each) == DEFAULT_ENVIRONMENT), {})
    descriptions = read_environment(default).privileged_accounts
    # Each description begins with NAMESPACE/NAME.
    of_tools = [each for each in descriptions if identify_gitops_tool(each.partition(" ")[0])]
    yield from warn_of_privileged_gitops_accounts(of_tools)
    if privileged_accounts := tuple(each for each in descriptions if each not in of_tools):
        message = "These privileged ServiceAccounts are not registered as agents, and may do more than agents:"
        remedy = f"if an AI agent uses one of them, register it as an AgentIdentity: {MANUAL}security/hardened-profile.md#privileged-serviceaccounts"
        yield Finding(FindingState.CHECK, message, remedy, privileged_accounts)
