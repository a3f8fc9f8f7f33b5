"""What the firewall admits, and what users may open."""

import re
from ipaddress import IPv4Address, IPv4Network, ip_network
from pathlib import Path

import pytest

from kubedrill.cluster.firewall import rules
from kubedrill.cluster.firewall.rules import Firewall, Purpose
from kubedrill.cluster.loading import spec_loader
from kubedrill.drill.run import settings
from kubedrill.system.errors import InvalidSpec

SUBNET = IPv4Network("172.28.0.0/24")


def render(purpose: Purpose, *reach: str, **given: object) -> str:
    firewall = Firewall(purpose, spec_loader.load(None, given), reach)
    return rules.render(firewall, SUBNET, [ip_network(target) for target in reach])


@pytest.mark.parametrize("purpose", Purpose)
def test_neither_the_host_nor_the_users_containers_are_inside(purpose: Purpose) -> None:
    admitted = set()
    for first, last in re.findall(r"(172\.28\.0\.\d+)-(172\.28\.0\.\d+)", render(purpose)):
        admitted |= {host for host in SUBNET if IPv4Address(first) <= host <= IPv4Address(last)}
    refused = {SUBNET[number] for number in (0, 1, *range(64, 96), 255)}
    assert admitted == set(SUBNET) - refused


@pytest.mark.parametrize("network", ["flannel", "none"])
@pytest.mark.parametrize("purpose", Purpose)
def test_whatever_no_rule_accepts_is_dropped(purpose: Purpose, network: str) -> None:
    text = render(purpose, network=network)
    for hook in ("forward", "output"):
        assert re.search(rf"hook {hook} priority -\d; policy drop", text)
    assert " log " not in text


@pytest.mark.parametrize(
    ("purpose", "reach", "is_sealed"),
    [
        (Purpose.RUNBOOK, (), True),
        (Purpose.ENDPOINT, (), True),
        (Purpose.RUNBOOK, ("192.0.2.7",), False),
        (Purpose.REHEARSAL, (), False),
        (Purpose.CLUSTER, (), False),
    ],
)
def test_only_a_sealed_firewall_blocks_pulls_and_lookups(
    purpose: Purpose, reach: tuple[str, ...], is_sealed: bool
) -> None:
    text = render(purpose, *reach)
    for exception in ("meta priority", "@th,80,8", "name-servers"):
        assert (exception in text) == (not is_sealed)


def test_pulls_are_known_by_a_class_and_not_by_the_mark_that_plugins_read() -> None:
    script = Path(rules.__file__).with_name("pulling.sh").read_text()
    (traffic_class,) = re.findall(r"(?m)^class=(.*)", script)
    text = render(Purpose.CLUSTER)
    assert f"meta priority {traffic_class} accept" in text
    assert " mark " not in text


def test_opened_networks_of_both_families_are_accepted() -> None:
    text = render(Purpose.CLUSTER, "192.0.2.0/24", "2001:db8::7")
    assert "ip daddr 192.0.2.0/24 accept" in text
    assert "ip6 daddr 2001:db8::7/128 accept" in text


@pytest.mark.parametrize(
    ("given", "reach"),
    [
        ("DB.Example.", ("db.example",)),
        (["b.example", " 192.0.2.7/32", "b.example"], ("192.0.2.7", "b.example")),
        (["2001:DB8:0::/48", "ALL"], ("2001:db8::/48", "all")),
        ([], ()),
    ],
)
def test_targets_get_one_spelling(given: object, reach: tuple[str, ...]) -> None:
    assert spec_loader.load(None, {"reach": given}).reach == reach


@pytest.mark.parametrize(
    "target",
    ["", "db:5432", "https://db", "10.1", "192.0.2.7/24", "*.example", "fe80::1%eth0", "a; accept"],
)
def test_any_other_text_is_refused(target: str) -> None:
    with pytest.raises(InvalidSpec, match="is no host or network"):
        spec_loader.load(None, {"reach": [target]})


def test_each_setting_opens_one_more_target() -> None:
    assert settings.parse(["reach=b.example", "reach=a.example"]) == {
        "reach": ("a.example", "b.example")
    }


def test_vms_promise_no_firewall() -> None:
    with pytest.raises(InvalidSpec, match="VMs have no firewall"):
        spec_loader.load(None, {"provider": "vagrant", "reach": ["db.example"]})


@pytest.mark.parametrize(
    ("given", "has_firewall"),
    [
        ({}, False),
        ({"reach": []}, True),
        ({"reach": "db.example"}, True),
        ({"imported": {"like": "production"}}, True),
        ({"imported": {"like": "production"}, "reach": "all"}, False),
    ],
)
def test_twins_and_clusters_with_reach_stay_confined(
    given: dict[str, object], has_firewall: bool
) -> None:
    spec = spec_loader.load(None, given)
    assert type(spec).from_json(spec.to_json()).has_firewall == has_firewall
