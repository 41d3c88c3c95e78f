"""Finds out whether a version without the table of rules is still there, or on its way back
(docs/upgrade.md).
"""

from contextlib import suppress

from countersign.api.names import ANNOTATION_ANSWERS, DOOR
from countersign.kube.api import Api, NotFoundError
from countersign.kube.document import items, mapping, text
from countersign.policies.objects import CONFIGURATION, WEBHOOK_SERVICE, root_of


async def webhooks_are_older(api: Api, namespace: str) -> bool:
    """The Deployment counts too: a rollback changes it seconds before an older pod is ready.

    Raises ApiError.
    """
    try:
        deployment = await api.get(
            f"/apis/apps/v1/namespaces/{namespace}/deployments/{WEBHOOK_SERVICE}"
        )
    except NotFoundError:
        return False  # the webhook runs outside of the cluster
    selector = ",".join(
        f"{key}={value}"
        for key, value in mapping(deployment, "spec", "selector", "matchLabels").items()
    )
    pods = items(
        await api.get(f"/api/v1/namespaces/{namespace}/pods", query={"labelSelector": selector}),
        "items",
    )
    running = [pod for pod in pods if text(pod, "status", "phase") not in ("Failed", "Succeeded")]
    answered = (
        text(each, "metadata", "annotations", ANNOTATION_ANSWERS)
        for each in (mapping(deployment, "spec", "template"), *running)
    )
    return any(DOOR not in paths.split(",") for paths in answered)


async def configuration_is_older(api: Api) -> bool:
    """Whether the stored configuration asks about agents, but not about the table.

    Raises ApiError.
    """
    with suppress(NotFoundError):
        hooks = items(
            await api.get(f"{root_of('ValidatingWebhookConfiguration')}/{CONFIGURATION}"),
            "webhooks",
        )
        clients = [
            str(hook.get("clientConfig"))
            for hook in hooks
            if text(hook, "name").startswith("agents-")
        ]
        return bool(clients) and not any(f"{DOOR}/" in each for each in clients)
    return False
