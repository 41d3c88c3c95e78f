"""A fake kubectl for the scripts. Its cluster begins with the samples in stored/$STORED, and lives in
~/cluster.json.

It has no RBAC and no admission, and the operator and the volume controller act at once. It imports
nothing of Countersign, so that every release can run against it. It starts hundreds of times, so it
avoids slow imports, and `json.dump` and `indent`, which encode in Python rather than C.
"""

import fcntl
import json
import os
import re
import sys
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

OURS = "kube-countersign.dev"
NOW = "2100-01-01T00:00:00Z"  # This is later than every sample, whatever the machine's clock says.


def get_plural(document):
    kind = document["kind"].lower()
    return f"{kind[:-1]}ies" if kind.endswith("y") else f"{kind}s"


def matches(document, term):
    """Whether the object matches one term of a label selector."""
    labels = document["metadata"].get("labels", {})
    if " in " in term:
        key, values = term.split(" in ")
        return labels.get(key) in values.strip("()").split(",")
    if ">" in term:
        key, least = term.split(">")
        return int(labels.get(key, 0)) > int(least)
    if "=" not in term:
        return term in labels
    key, value = term.split("=")
    return labels.get(key) == value


class Cluster:
    def __init__(self, objects):
        self.objects = objects

    def select(self, plural, namespace="", names=(), selector=""):
        terms = re.split(r",(?![^()]*\))", selector)  # Not at the commas of `in (a,b)`.
        return [
            each
            for each in self.objects
            if get_plural(each) == plural
            and namespace in ("", each["metadata"].get("namespace"))
            and (not names or each["metadata"]["name"] in names)
            and all(matches(each, term) for term in terms if term)
        ]

    def get(self, plural, namespace, name):
        for each in self.select(plural, namespace, [name]):
            return each
        sys.exit(f'Error from server (NotFound): {plural} "{name}" not found')

    def create(self, document, namespace):
        metadata = document["metadata"]
        if self.select(get_plural(document), namespace, [metadata["name"]]):
            sys.exit(f'Error from server (AlreadyExists): "{metadata["name"]}" already exists')
        if namespace:
            metadata["namespace"] = namespace
        metadata["uid"] = "-".join(os.urandom(size).hex() for size in (4, 2, 2, 2, 6))
        metadata["resourceVersion"] = "1"
        metadata["creationTimestamp"] = NOW
        self.objects.append(document)
        return document

    def send_raw(self, verb, url):
        address = urlsplit(url)
        query = parse_qs(address.query)
        if address.path.endswith("/selfsubjectreviews"):
            return self.answer(["auth", "whoami"], {})
        if address.path.endswith("/selfsubjectaccessreviews"):
            return {"status": {"allowed": True}}
        if discovery := self.select("apiresourcelists", names=[address.path]):
            return discovery[0]
        steps = address.path.split("/")[3 if url.startswith("/api/") else 4 :]
        if len(steps) < 3:
            steps = ["namespaces", "", *steps]
        _, namespace, plural, name, *_ = [*steps, ""]
        if verb == "create":
            return self.create(json.load(sys.stdin), namespace)
        if not name:
            [selector] = query.get("labelSelector", [""])
            return {"items": self.select(plural, namespace, selector=selector)}
        found = self.get(plural, namespace, name)
        if verb == "delete":
            self.objects.remove(found)
        if verb == "replace":
            version = int(found["metadata"]["resourceVersion"])
            found.clear()
            found.update(json.load(sys.stdin))
            found["metadata"]["resourceVersion"] = str(version + 1)
        return found

    def annotate(self, document, patch):
        metadata = document["metadata"]
        found = self.get(get_plural(document), metadata["namespace"], metadata["name"])
        merged = found["metadata"].get("annotations", {}) | patch["metadata"]["annotations"]
        found["metadata"]["annotations"] = {key: text for key, text in merged.items() if text}
        return found

    def answer(self, words, flags):
        namespace = flags.get("--namespace", "")
        match words:
            case ["config", "view"]:
                return None
            case ["auth", "whoami"]:
                return {"status": {"userInfo": {"username": "alice@example.com"}}}
            case [verb] if "--raw" in flags:
                return self.send_raw(verb, flags["--raw"])
            case ["create"]:
                items = json.load(sys.stdin)["items"]
                return {"items": [self.create(each, namespace) for each in items]}
            case ["patch", *_] if "--dry-run" in flags:
                return {"kind": "ConfigMap"}
            case ["patch", target]:
                metadata = {"namespace": namespace, "name": target.partition("/")[2]}
                document = {"kind": "ConfigMap", "metadata": metadata}
                return self.annotate(document, json.loads(flags["--patch"]))
            case ["patch"]:
                return self.annotate(json.load(sys.stdin), json.loads(flags["--patch"]))
            case ["get", resource, *names]:
                plural = resource.partition(".")[0].removesuffix("s") + "s"
                found = self.select(plural, namespace, names, flags.get("--selector", ""))
                if len(names) == 1:
                    return found[0] if found else None
                return {"items": found}
        sys.exit(f"the fake kubectl has no answer to {words}")

    def run_controllers(self):
        for record in self.select("configmaps", "countersign"):
            annotations = record["metadata"].get("annotations", {})
            names = [each["name"] for each in json.loads(record["data"]["record"])["volumes"]]
            volumes = self.select("persistentvolumes", names=names) if names else []
            if f"{OURS}/discard" in annotations:
                self.objects[:] = [each for each in self.objects if each not in (record, *volumes)]
            elif f"{OURS}/undo" in annotations:
                for volume in volumes:
                    self.bind(volume)

    def bind(self, volume):
        reference = volume["spec"]["claimRef"]
        reference.pop("uid", None)
        for pvc in self.select("persistentvolumeclaims", reference["namespace"]):
            reference["uid"] = pvc["metadata"]["uid"]
            pvc["status"] = volume["status"] = {"phase": "Bound"}


def load_samples():
    folder = Path(__file__).with_name("stored") / os.environ["STORED"]
    return [each for file in folder.glob("*.json") for each in json.loads(file.read_text())]


def main(arguments):
    words = [each for each in arguments if not each.startswith("-") and each != "json"]
    flags = dict(each.partition("=")[::2] for each in arguments if each.startswith("--"))
    with (Path.home() / "cluster.json").open("a+") as file:
        fcntl.flock(file, fcntl.LOCK_EX)  # The plugin runs several kubectl at once.
        file.seek(0)
        cluster = Cluster(json.loads(file.read() or "[]") or load_samples())
        if answer := cluster.answer(words, flags):
            print(json.dumps(answer))
        cluster.run_controllers()
        file.truncate(0)
        file.write(json.dumps(cluster.objects))


if __name__ == "__main__":
    main(sys.argv[1:])
