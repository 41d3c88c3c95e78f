"""Gives objects owners, and waits until the operator has found these."""

from tests.controlplane import waiting
from tests.controlplane.api import path
from tests.controlplane.objects import manifest, unique_name
from tests.controlplane.sentinel import wait_for_admission_reload


def refer_to(owner):
    """Returns the ownerReference for a stored object."""
    metadata = owner["metadata"]
    return {
        "apiVersion": owner["apiVersion"],
        "kind": owner["kind"],
        "name": metadata["name"],
        "uid": metadata["uid"],
    }


def wait_until_owners_are_compiled(admin, collection, build):
    """Waits for the owners of all objects that this namespaced collection has so far.

    The operator reads them in order. So this adds one more object, `build(name)`, and waits until
    the webhook configuration has the UID of that one's owner.
    """
    name = unique_name("sentinel")
    namespace = collection.split("/")[-2]
    owner = admin.create(path("configmaps", namespace=namespace), manifest("ConfigMap", name))
    body = build(name)
    body["metadata"]["ownerReferences"] = [refer_to(owner)]
    admin.create(collection, body)
    configuration = path("validatingwebhookconfigurations", "countersign")
    waiting.until(
        lambda: owner["metadata"]["uid"] in str(admin.get(configuration)),
        f"the operator was to find the owner of {name}",
        timeout=60,
    )
    wait_for_admission_reload(admin)
