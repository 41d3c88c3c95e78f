"""Edits of a pod spec for model tests. The API server accepts the result of any sequence of them."""

NAMES = ("config", "data")
LISTS = ("volumeMounts", "env", "sources")
VERBS = ("add", "change", "remove", "empty")


def build_pod_spec():
    return {
        "containers": [{"name": "web", "image": "registry.example.com/web:1"}],
        "volumes": [{"name": name, "projected": {"sources": None}} for name in NAMES],
    }


def edit_pod_spec(spec, verb, member, name, value):
    """Edits a list in place. Mounts and variables may repeat a name, and sources have none."""
    if member == "sources":
        holder = spec["volumes"][NAMES.index(name)]["projected"]
        item = {"configMap": {"name": value}}
    elif member == "env":
        holder = spec["containers"][0]
        item = {"name": name, "value": value}
    else:
        holder = spec["containers"][0]
        item = {"name": name, "mountPath": f"/{value}"}

    items = holder.pop(member, None) or []
    matches = [each for each in items if each.get("name") == item.get("name")]
    if verb == "add":
        items.append(item)
    elif verb == "empty":
        items.clear()
    elif verb == "change" and matches:
        matches[0].update(item)
    elif verb == "remove" and matches:
        items.remove(matches[0])

    # The API server omits the other lists while they are empty.
    if items or member == "sources":
        holder[member] = items
