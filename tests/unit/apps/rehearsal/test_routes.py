"""Each rule of an Ingress or an HTTPRoute is a row, through the right controller."""

from typing import Any

import pytest
from rehearsed import manifests
from scripted_cluster import Item, ScriptedCluster, application

from kubedrill.apps.rehearsal.install import front_door
from kubedrill.apps.rehearsal.install.front_door import Statuses
from kubedrill.apps.rehearsal.plan import routing
from kubedrill.apps.rehearsal.plan.routing import PlannedRoutes
from kubedrill.apps.rehearsal.plan.settings import Settings
from kubedrill.cluster.kube.access import rbac
from kubedrill.cluster.manifests.routes import RouteRule
from kubedrill.drill.judge.verdict import Unmet
from kubedrill.drill.probes import own_service
from kubedrill.system.errors import BuildFailed, InvalidSpec

WEB = application("web", 2)
SETTINGS = Settings(("-",))
ABOUT = {"metadata": {"name": "shop", "namespace": "shop"}}


def ingress(
    *paths: str, host: str = "shop.example", name: str = "web", port: int = 80, **spec: Any
) -> Item:
    backend = {"service": {"name": name, "port": {"number": port}}}
    entries = [{"path": path, "pathType": "Prefix", "backend": backend} for path in paths]
    rules = [{"host": host, "http": {"paths": entries}}] if paths else []
    default = {} if paths else {"defaultBackend": backend}
    about = {"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", **ABOUT}
    return {**about, "spec": {"rules": rules, **default, **spec}}


def http_route(*matches: Item, kind: str = "HTTPRoute") -> Item:
    rules = [
        {"matches": [match], "backendRefs": [{"name": "web", "port": 80}]} for match in matches
    ]
    about = {"apiVersion": "gateway.networking.k8s.io/v1", "kind": kind, **ABOUT}
    return {**about, "spec": {"hostnames": ["*.example"], "rules": rules}}


def controller(resource: str, *ports: int, kind: str = "LoadBalancer") -> list[Item]:
    workload, service = application("proxy", 1, serviceAccountName="proxy")
    service["spec"] |= {
        "type": kind,
        "ports": [{"name": f"p{port}", "port": port} for port in ports],
    }
    return [
        workload,
        service,
        *rbac.service_account_with_role("proxy", "shop", [rbac.rule("", resource, "update")]),
    ]


def doors(*items: Item) -> PlannedRoutes:
    inventory = manifests(*WEB, *items).inventory
    return routing.plan_routes(inventory, inventory.services, [inventory])


@pytest.mark.parametrize(
    ("route", "names"),
    [
        (ingress("/", "/v1.2/cart", "/"), ["shop.example/", "shop.example/v1.2/cart"]),
        (ingress("/api(/|$)(.*)", "^/img/.*", "", host=""), ["*/api", "*/img/", "*/"]),
        (ingress(), ["*/"]),
        (
            http_route({}, {"path": {"value": "/cart"}, "method": "GET"}),
            ["any.example/", "any.example/cart"],
        ),
    ],
)
def test_each_rule_has_a_request_that_matches_it(route: Item, names: list[str]) -> None:
    found = doors(route)
    assert ([door.name for door in found.all], found.omissions, found.broken) == (names, (), ())


@pytest.mark.parametrize(
    ("route", "words"),
    [
        (ingress("/", name="other"), "shop/other is not in your files"),
        (http_route({"method": "POST"}), "it is only for POST"),
        (http_route({"headers": [{"name": "a"}]}), "it is only for certain headers or queries"),
        (
            http_route({"path": {"type": "RegularExpression"}}),
            "it is only for paths that match a regular expression",
        ),
        (http_route({"queryParams": [{}]}), "it is only for certain headers or queries"),
        (http_route({}, kind="GRPCRoute"), "it is only for gRPC"),
    ],
)
def test_a_rule_without_a_row_has_a_note(route: Item, words: str) -> None:
    (omission,) = doors(route).omissions
    assert omission.text.endswith(f"shop/shop is not measured: {words}")
    assert omission.kind == "request"


def test_routes_beyond_the_twentieth_count() -> None:
    (omission,) = doors(ingress(*(f"/{number}" for number in range(21)))).omissions
    assert (omission.kind, omission.name) == ("untested", "more-routes")
    assert omission.text.endswith("takes 20 routes: shop.example/20")


def test_each_host_and_match_of_a_rule_has_a_row() -> None:
    route = http_route({"path": {"value": "/a"}})
    route["spec"]["hostnames"] = ["x", "z"]
    route["spec"]["rules"][0]["matches"].append({"path": {"value": "/b"}})
    assert [door.name for door in doors(route).all] == ["x/a", "x/b", "z/a", "z/b"]


def test_a_route_without_hosts_and_matches_takes_any_request() -> None:
    route = http_route({})
    del route["spec"]["hostnames"], route["spec"]["rules"][0]["matches"]
    bare = ingress("/", tls=[{}])
    del bare["spec"]["rules"][0]["host"]
    for item in (route, bare, ingress()):
        (door,) = doors(item).all
        assert door.rule == RouteRule("", "/", door.rule.backend)
        assert (door.backend, door.backend_port) == ("shop/web", 80)


def test_a_grpc_route_keeps_its_host() -> None:
    (omission,) = doors(http_route({}, kind="GRPCRoute")).omissions
    assert omission.text.startswith("the route any.example/ of the GRPCRoute shop/shop")


def test_rules_without_a_service_are_counted() -> None:
    redirect, bucket = http_route({}), ingress("/", "/images")
    redirect["spec"]["rules"].append({"filters": []})
    bucket["spec"]["rules"][0]["http"]["paths"][1] = {"backend": {"resource": {}}}
    bucket["spec"]["rules"].append({"host": "bare.example"})
    counts = [item.text.partition("there: ")[2] for item in doors(redirect, bucket).omissions]
    assert counts == ["2 rules of the Ingress shop/shop", "1 rule of the HTTPRoute shop/shop"]


@pytest.mark.parametrize("route", [http_route({"path": "/api"}), ingress("/", host=123)])
def test_a_field_of_a_wrong_type_is_an_error(route: Item) -> None:
    with pytest.raises(InvalidSpec, match=r"a\.yaml, line \d+: the \w+ shop: spec\.rules\[0\]"):
        doors(route)


def test_a_wrong_port_fails_before_anything_is_applied(cluster: ScriptedCluster) -> None:
    run = cluster.rehearse(*WEB, ingress("/", port=9999)).run
    assert (run.verdict, cluster.applied) == ("failed", [])
    assert run.reason.endswith("leads to port 9999, which shop/web lacks")


TLS = ingress("/", tls=[{"hosts": ["shop.example"]}])
CLASS = {"apiVersion": "networking.k8s.io/v1", "kind": "IngressClass", **ABOUT}
OF_TRAEFIK = "http://front-door.kubedrill:80/"


@pytest.mark.parametrize(
    ("items", "url"),
    [
        ([TLS], OF_TRAEFIK),
        ([ingress("/"), *controller("ingresses/status", 80, 443)], "http://proxy.shop:80/"),
        ([TLS, *controller("ingresses/status", 80, 443)], "https://proxy.shop:443/"),
        ([TLS, *controller("ingresses/status", 80, kind="NodePort")], "http://proxy.shop:80/"),
        ([ingress("/"), *controller("ingresses/status", 443)], "https://proxy.shop:443/"),
        ([TLS, *controller("ingresses/status", 80, kind="ClusterIP")], OF_TRAEFIK),
        (
            [TLS, CLASS, *controller("ingresses/status", 80, kind="ClusterIP")],
            "http://proxy.shop:80/",
        ),
        ([TLS, CLASS, *controller("ingresses/status", 9000)], OF_TRAEFIK),
        ([TLS, *controller("ingresses", 80)], OF_TRAEFIK),
        ([http_route({}), *controller("ingresses/status", 80)], OF_TRAEFIK),
        ([http_route({}), *controller("httproutes/status", 80)], "http://proxy.shop:80/"),
    ],
)
def test_the_applications_own_controller_goes_first(items: list[Item], url: str) -> None:
    (door,) = doors(*items).all
    probe = routing.build_probe(door, SETTINGS)
    assert (own_service.add_service_url(probe, None).url, probe.host) == (url, door.rule.host)


@pytest.mark.parametrize(
    ("statuses", "is_own", "request_text"),
    [
        (Statuses(302, 302), False, "GET through kubedrill's Traefik"),
        pytest.param(Statuses(308, 200), True, "", id="the controller's own redirect"),
        (Statuses(401, 401), True, "GET through shop/proxy, which gives 401"),
        (Statuses(404, 404), False, "GET through kubedrill's Traefik, which gives 404"),
        (Statuses(404, 404), True, ""),
        (Statuses(404, 200), False, ""),
        (Statuses(502, 0), False, ""),
    ],
)
def test_a_row_needs_a_response_of_the_application(
    statuses: Statuses, is_own: bool, request_text: str
) -> None:
    found = doors(ingress("/"), *(controller("ingresses/status", 80) if is_own else ()))
    rows = front_door.judge_routes(found.all, [statuses], SETTINGS)
    assert [row.request for row in rows.all] == list(filter(None, [request_text]))
    is_tested = request_text and statuses.via_controller != 404
    assert [item.name for item in rows.omissions] == ([] if is_tested else ["route:shop.example/"])
    for probe in rows.probes.values():
        assert (probe.is_good(statuses.via_controller), probe.is_good(503)) == (True, False)


def test_a_page_that_is_down_before_any_fault_fails() -> None:
    with pytest.raises(Unmet, match=r"shop/web responds to shop\.example/ with 500"):
        front_door.judge_routes(doors(ingress("/")).all, [Statuses(500, 500)], SETTINGS)


class TestInACluster:
    def test_the_page_fails_with_its_database_although_its_health_check_passes(
        self, cluster: ScriptedCluster
    ) -> None:
        cluster.needs = {"front-door": "db"}
        database = application("db", 1, "StatefulSet")
        events = ("node-failure", "dependency")
        run = cluster.rehearse(
            *WEB, *database, ingress("/"), event=events, within=("shop/db 5m",)
        ).run
        states = {(cell.service, cell.event): cell.state for cell in run.table.cells}
        assert (run.verdict, run.table.cells[0].service) == ("failed", "shop.example/")
        assert [states["shop.example/", event] for event in events] == ["failed", "suffers"]
        assert states["shop/web", "node-failure"] == "ok"
        assert {"Pod front-door", "Ingress kubedrill-front-door-1"} <= set(cluster.removed)

    def test_a_limit_for_a_service_holds_for_its_routes(self, cluster: ScriptedCluster) -> None:
        run = cluster.rehearse(*WEB, ingress("/"), event=("rollout",), within=("shop/web 7s",)).run
        assert [(cell.state, cell.allowed) for cell in run.table.cells] == 2 * [
            ("ok", "no outage longer than 7 s")
        ]

    def test_without_traefik_the_services_are_still_measured(
        self, cluster: ScriptedCluster, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        def fail(*_: object) -> None:
            raise BuildFailed("it is offline")

        monkeypatch.setattr(front_door.conda_tools, "send", fail)
        run = cluster.rehearse(*WEB, ingress("/"), event=("rollout",)).run
        assert [cell.service for cell in run.table.cells] == ["shop/web"]
        assert run.verdict == "inconclusive"
        assert "routes without a controller are not measured: it is offline" in run.reason
