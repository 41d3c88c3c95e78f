"""Control planes that start at the same time choose different ports."""

from tests.controlplane import ports


def test_a_chosen_port_is_not_chosen_again_before_it_is_bound(monkeypatch):
    [port] = ports.choose_free_ports(1)
    monkeypatch.setattr(ports, "PORTS", [port])
    assert ports.choose_free_ports(1) == []
