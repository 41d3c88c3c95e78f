"""The optional features, and where each plugs into the core.

This is the only module that names features. Each entry is "module:function", relative to the
feature's package. It is imported on first use, so a command loads only its own code.
"""

from collections.abc import Callable, Mapping
from importlib import import_module
from typing import TYPE_CHECKING, Any, Final, Literal, NamedTuple

if TYPE_CHECKING:
    from countersign.config.settings import Settings

type Hook = Literal[
    # hook that extends the webhook: WebhookContext -> WebhookExtension (webhook/extension.py)
    "webhook",
    # hook that extends the operator: (OperatorContext, AdmissionCompiler) -> OperatorExtension
    # (operator/extension.py)
    "operator",
    "web_ui",  # hook that runs the web UI for `countersign serve-page`: Settings -> exit status
    "cluster_check",  # hook that gives `doctor` findings about the cluster, from ClusterObjects
    "workstation_check",  # hook that gives `doctor` findings about the user's machine; no arguments
    # hook that runs before a CLI command and may print warnings at a terminal; no arguments
    "before_command",
    # hook that says whether a given program ignores the KUBECONFIG that `run` sets
    "overrides_kubeconfig",
]


class Feature(NamedTuple):
    """One optional feature, whose code is in features/`package`.

    `completions` has, for a command, the function that lists its arguments for shell completion.
    """

    package: str
    commands: Mapping[str, str] = {}
    completions: Mapping[str, str] = {}
    hooks: Mapping[Hook, str] = {}

    def build_import_path(self, function_reference: str) -> str:
        return f"countersign.features.{self.package}.{function_reference}"


FEATURES: Final = (
    Feature(
        "undo",
        commands={
            "changes": "cli.changes:changes_command",
            "undo": "cli.undo:undo_command",
            "discard": "cli.discard:discard_command",
            "unretain": "cli.unretain:unretain_command",
        },
        completions=dict.fromkeys(("undo", "discard"), "cli.completion:list_restorable_names"),
        hooks={
            "webhook": "webhook_wiring:add_undo_to_webhook",
            "operator": "operator_wiring:add_undo_to_operator",
            "cluster_check": "cli.doctor:check_undo",
        },
    ),
    Feature(
        "autorun",
        commands={"autorun": "command:autorun_command", "agent-login": "login:login_command"},
        hooks={
            "workstation_check": "doctor:check_coding_tools",
            "before_command": "startup_warning:warn_of_replaced_credentials",
            "overrides_kubeconfig": "tool_identities:tool_overrides_agent_kubeconfig",
        },
    ),
    Feature(
        "web_ui", commands={"page": "command:page_command"}, hooks={"web_ui": "process:run_web_ui"}
    ),
    Feature("notifications", hooks={"operator": "operator_wiring:extend_operator"}),
    Feature(
        "cloud",
        commands={
            "cloud": "command:cloud_command",
            "add cloud-account": "add_account:cloud_account_command",
        },
        hooks={"cluster_check": "checks:check_cloud_accounts"},
    ),
    Feature(
        "authorizer",
        hooks={
            "webhook": "webhook_wiring:extend_webhook",
            "operator": "operator_wiring:extend_operator",
        },
    ),
    Feature(
        "posture",
        commands={"posture": "command:posture_command"},
        hooks={"operator": "operator_wiring:extend_operator"},
    ),
)


def list_feature_commands() -> dict[str, str]:
    """The features' commands, each with its whole "module:function"."""
    return {
        name: feature.build_import_path(entry)
        for feature in FEATURES
        for name, entry in feature.commands.items()
    }


def list_feature_shell_completions() -> dict[str, Callable[..., Any]]:
    return {
        command: defer_import(feature.build_import_path(entry))
        for feature in FEATURES
        for command, entry in feature.completions.items()
    }


def list_feature_hook_functions(hook_name: Hook) -> list[Callable[..., Any]]:
    """The functions that features provide for this hook, in the order of `FEATURES`."""
    return [
        defer_import(each.build_import_path(each.hooks[hook_name]))
        for each in FEATURES
        if hook_name in each.hooks
    ]


def load_function(import_path: str) -> Callable[..., Any]:
    module, _, name = import_path.partition(":")
    function: Callable[..., Any] = getattr(import_module(module), name)
    return function


def defer_import(import_path: str) -> Callable[..., Any]:
    """A function that imports `import_path` only when it is called."""
    return lambda *arguments: load_function(import_path)(*arguments)  # noqa: PLW0108  # the lambda delays the import until the call


def find_enabled_but_missing_features(settings: Settings) -> list[str]:
    """One error message for each feature that the settings enable and `FEATURES` lacks.

    A process must not start then: it would allow requests that the feature denies, or leave out
    what its administrator relies on.
    """
    enabled_by = {
        # Even with the undo history turned off, a ProtectedEnvironment can ask for deleted volumes
        # to be retained.
        "undo": "COUNTERSIGN_HISTORY" if settings.history else "Retention of volumes",
        "authorizer": settings.authorizer and "COUNTERSIGN_AUTHORIZER",
        "web_ui": settings.page_host and "COUNTERSIGN_PAGE_HOST",
        "notifications": any(settings.notifications.glob("[!.]*")) and "COUNTERSIGN_NOTIFICATIONS",
    }
    wired = {feature.package for feature in FEATURES}
    return [
        f"{setting} needs the feature {package}, which this build lacks. Use the official image, or add the feature to app/features.py."
        for package, setting in enabled_by.items()
        if setting and package not in wired
    ]
