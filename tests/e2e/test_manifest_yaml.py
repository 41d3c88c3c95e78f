"""kubectl reads the plugin's YAML as the plugin has meant it."""

import json

from countersign.cli.console.manifest_yaml import to_yaml
from tests.controlplane.objects import manifest

TEXTS = [
    *("y", "Y", "n", "N", "yes", "No", "on", "OFF", "true", "null", "~", "", "=", "<<"),
    *("1e3", "1E+3", "-1e3", ".5", "1.", "+1", "017", "09", "0o17", "0x1F", "0b1", "1_0", "1:30"),
    *(".inf", "-.Inf", ".NaN", "2027-01-02", "2027-1-2 3:4:5"),
    *("a: b", "a #b", "- a", "*a", "!a", " a ", "a\nb\n", "a\x85b", "\u202ea", "Zoë 🙂", "a " * 99),
]


def test_kubectl_reads_each_text_as_text(cluster, tmp_path):
    spec = {"values": TEXTS, "keys": dict.fromkeys(TEXTS, "a"), "others": [1, 5e-05, True, None]}
    document = manifest("Widget", "texts", spec, api="example.com/v1")
    file = tmp_path / "widget.yaml"
    file.write_text(to_yaml([document]))
    read = cluster.kubectl("admin", "label", "--local", "-f", str(file), "a=b", "-o", "json")
    assert read.returncode == 0, read.stderr
    assert json.loads(read.stdout)["spec"] == spec
