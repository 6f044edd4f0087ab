"""Grafana and Prometheus configuration refers to things that exist; needs no image registry."""

import json
import re
from pathlib import Path
from typing import Any

import yaml
from grafana_foundation_sdk.cog.encoder import JSONEncoder
from grafana_foundation_sdk.cog.plugins import register_default_plugins
from grafana_foundation_sdk.models.dashboard import Dashboard

from coordinator.leadership.leading import Phase
from coordinator.migration.machine import Transferring
from coordinator.migration.orchestrator import ActiveAttempt
from coordinator.status.io.metrics import VM_METRICS, VmSample, collect_metrics
from lab.console_host.monitoring_proxy import BACKEND_PORTS, SCRAPE_PORT
from lab.containers.compose_file import API
from lab.net.fabric.layout import DEFAULT_PORTS
from lab.net.netns.naming import OPERATORS
from protocol.messages.disk_io import DiskIo
from tests.coordinator.plan_harness import PlanHarness
from tests.coordinator.status.snapshots import build_snapshot

FOLDER = Path(__file__).parents[3] / "compose"


def data(name: str) -> Any:
    return yaml.safe_load((FOLDER / name).read_text())


def dashboard() -> Any:
    return json.loads((FOLDER / "monitoring/dashboard.json").read_text())


def labels_told() -> dict[str, set[str]]:
    """Return each metric's labels in a cluster with one object of every kind."""
    harness = PlanHarness()
    harness.vm()
    harness.agent("a").disk_io.local = DiskIo(redirected_bytes=(("csv", 1),))
    migration = ActiveAttempt(Transferring(), 98.0, pages_sent=1000)
    seen = build_snapshot(harness.state, Phase.LEADING, {harness.attempt().id: migration})
    io = seen.node("a")["disk_io"]
    nodes = [{"node": "a", "disk_io": io}]
    volume = {"name": "Volume1", "owner": "a", "size_bytes": 2, "free_bytes": 1, "nodes": nodes}
    per_vm = [build([VmSample("sql01", "a", 1, 0.0, True, io)]) for build in VM_METRICS]
    families = [*collect_metrics(seen.with_parts(volumes=(volume,)), {}), *per_vm]
    return {sample.name: set(sample.labels) for family in families for sample in family.samples}


def test_dashboard_queries_use_only_exported_metrics_and_labels() -> None:
    known, asked = labels_told(), set[str]()
    for panel in dashboard()["panels"]:
        for target in panel["targets"]:
            query = target["expr"]
            metrics = set(re.findall(r"hvlab_\w+", query))
            assert metrics <= known.keys(), query
            fragments = re.findall(r"(\w+)!?=~?\"|\{\{(\w+)\}\}", query + target["legendFormat"])
            listed = re.findall(r"\b(?:by|on) \(([\w, ]+)\)", query)
            named = {word for pair in fragments for word in pair if word}
            named.update(word for fragments in listed for word in fragments.split(", "))
            assert named <= set().union(*(known[name] for name in metrics)), query
            asked |= metrics
    assert len(asked) > 10


def test_panels_have_unique_ids_and_positions_and_the_provisioned_datasource() -> None:
    panels = dashboard()["panels"]
    (source,) = data("monitoring/datasource.yaml")["datasources"]

    assert {panel["datasource"]["uid"] for panel in panels} == {source["uid"]}
    assert len({panel["id"] for panel in panels}) == len(panels)
    places = {(panel["gridPos"]["x"], panel["gridPos"]["y"]) for panel in panels}
    assert len(places) == len(panels)


def unknown(written: Any, read: Any, at: str = "") -> list[str]:
    """Return the fields that Grafana's dashboard model drops or changes."""
    match written, read:
        case dict(), dict():
            pairs = [(f"{at}.{key}", written[key], read.get(key)) for key in written]
        case (list(), list()) if len(written) == len(read):
            pairs = [
                (f"{at}[{n}]", *pair) for n, pair in enumerate(zip(written, read, strict=True))
            ]
        case _:
            return [] if written == read else [f"{at}: {written}"]
    return [problem for name, *pair in pairs for problem in unknown(*pair, name)]


def test_dashboard_round_trips_through_the_grafana_model() -> None:
    register_default_plugins()

    def read(written: Any) -> Any:
        return json.loads(JSONEncoder().encode(Dashboard.from_json(written)))

    wrong = dashboard()
    wrong["panels"][0]["fieldConfig"]["colour"] = "red"
    assert unknown(dashboard(), read(dashboard())) == []
    assert unknown(wrong, read(wrong)) == [".panels[0].fieldConfig.colour: red"]


def test_monitoring_services_mount_existing_files_and_bind_to_loopback() -> None:
    services = data("compose.monitoring.yaml")["services"]
    proxy = services.pop("monitoring")

    assert proxy["networks"] == [OPERATORS]
    assert all(port.startswith("127.0.0.1:") for port in proxy["ports"])
    assert [int(port.rpartition(":")[2]) for port in proxy["ports"]] == list(BACKEND_PORTS)
    for service in services.values():
        files = [volume.split(":")[0] for volume in service["volumes"] if volume.startswith("./")]
        assert files
        assert all((FOLDER / file).is_file() for file in files)
        assert service["network_mode"] == "service:monitoring"


def test_prometheus_and_grafana_listen_only_behind_the_proxy() -> None:
    services = data("compose.monitoring.yaml")["services"]
    (job,) = data("monitoring/prometheus.yaml")["scrape_configs"]
    (source,) = data("monitoring/datasource.yaml")["datasources"]
    grafana = services["grafana"]["environment"]
    prometheus = f"127.0.0.1:{BACKEND_PORTS[9090]}"

    assert f"--web.listen-address={prometheus}" in services["prometheus"]["command"]
    assert source["url"] == f"http://{prometheus}"
    assert grafana["GF_SERVER_HTTP_ADDR"] == "127.0.0.1"
    assert grafana["GF_SERVER_HTTP_PORT"] == str(BACKEND_PORTS[3000])
    assert job["proxy_url"] == f"http://127.0.0.1:{SCRAPE_PORT}"


def test_prometheus_discovers_coordinators_by_an_alias_in_every_compose_file() -> None:
    (job,) = data("monitoring/prometheus.yaml")["scrape_configs"]

    (discovery,) = job["dns_sd_configs"]
    assert (discovery["names"], discovery["port"]) == ([API], DEFAULT_PORTS.api)
    for lab in FOLDER.glob("topology*.yaml"):
        services = data(lab.name.replace("topology", "compose"))["services"].values()
        assert [API] in [
            service.get("networks", {}).get(OPERATORS, {}).get("aliases") for service in services
        ]
