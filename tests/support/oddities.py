"""JSON that the API server stores, although Python cannot read it as it is."""

import json

from countersign.kube.decoder import parse_api_json

_PLACEHOLDER = "<<oddity>>"


def nest(depth):
    return b'{"f:a":' * depth + b"{}" + b"}" * depth


def spread(keys, depth=30):
    """Nested objects take the most memory for their bytes."""
    return b"{%s}" % b",".join(b'"f:%d":%s' % (key, nest(depth)) for key in range(keys))


ODDITIES = {
    "byte": b'{"f:a\xff":{}}',
    "surrogate": rb'{"f:a\ud800":{}}',
    "deep": nest(600),
    "deeper": nest(3000),
    "many": spread(5200),
}
"""Each is valid as `fieldsV1`."""


def plant(document, path, oddity):
    """Renders the document with the oddity at the path.

    At `managedFields`, it becomes the `fieldsV1` of the only field manager.
    """
    planted = json.loads(json.dumps(document))
    parent = planted
    for step in path[:-1]:
        parent = parent.setdefault(step, {})
    parent[path[-1]] = _PLACEHOLDER
    if path[-1] == "managedFields":
        manager = {"manager": "odd", "operation": "Update", "fieldsType": "FieldsV1"}
        version = document.get("apiVersion", "v1")
        parent[path[-1]] = [{**manager, "apiVersion": version, "fieldsV1": _PLACEHOLDER}]
    text = json.dumps(planted, separators=(",", ":"))
    return text.encode().replace(json.dumps(_PLACEHOLDER).encode(), oddity)


MANAGED_FIELDS = ("metadata", "managedFields")


def keep_only_metadata(document):
    """Turns the object into what the decoder reads if its spec has too many values."""
    decoded = parse_api_json(plant(document, ("spec", "odd"), b"[%s[]]" % (b"[]," * 270_000)))
    assert "spec" not in decoded
    document.clear()
    document.update(decoded)
    return document
