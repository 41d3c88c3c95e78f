"""Detects the parts of another release that are in use during an upgrade, or after a rollback.

There are three (docs/installation/upgrade.md):

- webhook pods that lack the endpoint for the agent rules;
- a webhook configuration that has entries for agents, but sends nothing to that endpoint;
- a webhook configuration that selects custom resources by the agent label.
"""

from contextlib import suppress

from countersign.api.built_in_groups import BUILT_IN_GROUPS
from countersign.api.names import AGENT_RULES_PATH, ANNOTATION_ANSWERS, LABEL_AGENT
from countersign.kube.api import Api, NotFoundError
from countersign.kube.document import get_list, get_mapping, get_string
from countersign.policies.objects import CONFIGURATION, WEBHOOK_SERVICE, get_collection_path


class WebhookPods:
    """Lists the webhook's pods only while one is outdated, or after their Deployment has changed."""

    def __init__(self, api: Api, namespace: str) -> None:
        self._api = api
        self._namespace = namespace
        # the Deployment's resourceVersion at which no pod was outdated
        self._current_at: str | None = None

    async def is_any_outdated(self) -> bool:
        """Whether any webhook pod lacks the endpoint for the agent rules. Raises ApiError.

        The Deployment's template counts too: a rollback changes it seconds before a pod without the
        endpoint is ready.
        """
        try:
            deployment = await self._api.get(
                f"/apis/apps/v1/namespaces/{self._namespace}/deployments/{WEBHOOK_SERVICE}"
            )
        except NotFoundError:
            return False  # the webhook runs outside of the cluster
        version = get_string(deployment, "metadata", "resourceVersion")
        if version == self._current_at:
            return False
        selector = ",".join(
            f"{key}={value}"
            for key, value in get_mapping(deployment, "spec", "selector", "matchLabels").items()
        )
        pods = get_list(
            await self._api.get(
                f"/api/v1/namespaces/{self._namespace}/pods", query={"labelSelector": selector}
            ),
            "items",
        )
        running = [
            pod for pod in pods if get_string(pod, "status", "phase") not in ("Failed", "Succeeded")
        ]
        answered = (
            get_string(each, "metadata", "annotations", ANNOTATION_ANSWERS)
            for each in (get_mapping(deployment, "spec", "template"), *running)
        )
        if any(AGENT_RULES_PATH not in paths.split(",") for paths in answered):
            return True
        self._current_at = version
        return False


async def are_custom_resources_selected_by_label(api: Api) -> bool:
    """Returns whether the stored webhook configuration selects custom resources by label.

    It then sees only those that have the agent label. Raises ApiError.
    """
    try:
        stored = await api.get(
            f"{get_collection_path('ValidatingWebhookConfiguration')}/{CONFIGURATION}"
        )
    except NotFoundError:
        return False
    return any(
        group not in BUILT_IN_GROUPS
        for hook in get_list(stored, "webhooks")
        if LABEL_AGENT in str(hook.get("objectSelector"))
        for rule in get_list(hook, "rules")
        for group in get_list(rule, "apiGroups")
    )


async def is_webhook_configuration_outdated(api: Api) -> bool:
    """Returns whether the stored webhook configuration is older than the agent rules' endpoint.

    Such a configuration has entries for agents, but none for the agent rules. Raises ApiError.
    """
    with suppress(NotFoundError):
        hooks = get_list(
            await api.get(
                f"{get_collection_path('ValidatingWebhookConfiguration')}/{CONFIGURATION}"
            ),
            "webhooks",
        )
        clients = [
            str(hook.get("clientConfig"))
            for hook in hooks
            if get_string(hook, "name").startswith("agents-")
        ]
        return bool(clients) and not any(f"{AGENT_RULES_PATH}/" in each for each in clients)
    return False
