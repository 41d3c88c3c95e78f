"""The cluster's state that persists between commands, in .cluster/state.json."""

import json
from dataclasses import asdict, dataclass, field
from typing import Literal, get_args

from tests.controlplane.errors import HarnessError
from tests.controlplane.files import write_json
from tests.controlplane.paths import Layout

Kind = Literal["local", "kind"]
KINDS: tuple[Kind, ...] = get_args(Kind)
PORTS = ("etcd", "etcd-peer", "kube-apiserver", "kube-controller-manager", "webhook", "operator")


@dataclass(frozen=True, slots=True)
class State:
    """`ready` becomes true at the end of `up`.

    `created` means that the kind cluster was created completely. `ports` are the local cluster's.
    """

    kind: Kind
    ready: bool = False
    created: bool = False
    ports: dict[str, int] = field(default_factory=dict)


def parse_cluster_kind(text: str) -> Kind:
    if text not in KINDS:
        raise HarnessError(
            f"CLUSTER is {text!r}: it takes `local` (plain processes, the default) or `kind` (a cluster in Docker)"
        )
    return text


def load(layout: Layout) -> State | None:
    try:
        return State(**json.loads(layout.state_file.read_text()))
    except FileNotFoundError:
        return None


def load_or_fail(layout: Layout) -> State:
    state = load(layout)
    if state is None:
        raise HarnessError(
            f"no cluster is up in {layout.state}: run `make up` (CLUSTER=local or kind)"
        )
    return state


def save(layout: Layout, state: State) -> None:
    write_json(layout.state_file, asdict(state))
