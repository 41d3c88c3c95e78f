"""The `doctor` check for RoleBindings that let others read the Secrets in Countersign's namespaces.

An admission policy denies such bindings only in the history's namespace, and only once it is in
force. A tool that binds a role in each new namespace is faster than an installation.
"""

from collections.abc import Iterator

from countersign.api.history import get_history_namespace
from countersign.api.names import MANUAL
from countersign.cli.cluster.access import RbacObjects
from countersign.cli.commands.doctor.setup import Finding, FindingState
from countersign.decision.identify import SERVICE_ACCOUNT_PREFIX
from countersign.rbac.evaluate import Binding, Grant, Rbac, find_permission_scopes
from countersign.rbac.objects import parse_binding


def check_secret_readers(own_namespace: str, rbac: RbacObjects | None) -> Iterator[Finding]:
    if rbac is None:
        return  # Other checks report that the user may not list roles and bindings.
    history_namespace = get_history_namespace(own_namespace)
    parsed = rbac.parse()
    readers = []
    for binding in map(parse_binding, rbac.bindings):
        is_in_our_namespaces = binding.namespace in (own_namespace, history_namespace)
        if (
            is_in_our_namespaces
            and _has_foreign_subject(binding, own_namespace)
            and _allows_reading_secrets(binding, parsed)
        ):
            readers.append(str(binding))
    if readers:
        yield Finding(
            FindingState.CHECK,
            "These RoleBindings let others read Countersign's keys, or its copies of Secrets from all namespaces:",
            f"exclude the namespaces {own_namespace} and {history_namespace} from the tool that creates them, "
            f"and then delete those that you do not need: {MANUAL}security/permissions.md#rolebindings-in-countersigns-namespaces",
            tuple(readers),
        )


def _has_foreign_subject(binding: Binding, own_namespace: str) -> bool:
    """The binding's name and labels prove nothing, since anybody may have added a subject."""
    prefix = f"{SERVICE_ACCOUNT_PREFIX}{own_namespace}:countersign"
    own_accounts = {f"{prefix}-operator", f"{prefix}-webhook"}
    return bool(binding.groups) or not own_accounts.issuperset(binding.users)


def _allows_reading_secrets(binding: Binding, rbac: Rbac) -> bool:
    grants = [Grant(binding.namespace, rule, binding) for rule in rbac.get_rules(binding.role)]
    return any(
        find_permission_scopes(grants, verb, "", "secrets") for verb in ("get", "list", "watch")
    )
