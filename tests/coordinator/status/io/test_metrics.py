"""Prometheus metrics match the status snapshot and have documented names."""

from pathlib import Path
from typing import Any

import pytest
from prometheus_client.metrics_core import Metric

from coordinator.leadership.leading import Phase
from coordinator.migration.machine import Transferring
from coordinator.migration.orchestrator import ActiveAttempt
from coordinator.status.io.metrics import VM_METRICS, collect_metrics, vm_sample
from coordinator.status.snapshot import StatusSnapshot
from protocol.messages import RoundRecord
from protocol.names import PAGE_BYTES, Decision, Outcome
from tests.coordinator.io.scripted import ScriptedAgent, coordinator
from tests.coordinator.plan_harness import WEB, PlanHarness
from tests.coordinator.status.snapshots import build_snapshot

API = Path(__file__).parents[4] / "docs/reference/api.md"
ROUND = RoundRecord(0, 100, 1, 400_000, 0.1, 7)


def snapshot(harness: PlanHarness, phase: Phase = Phase.LEADING) -> StatusSnapshot:
    return build_snapshot(harness.state, phase, {})


def metrics_of(snapshot: StatusSnapshot, **events: int) -> dict[str, Metric]:
    vms = [vm_sample(snapshot, row) for row in snapshot.state.cache.vms.values()]
    families = [*collect_metrics(snapshot, events)]
    families += [] if snapshot.state.is_mirror else [build(vms) for build in VM_METRICS]
    return {family.name: family for family in families}


def value(family: Metric, suffix: str = "", **labels: str) -> float:
    """Return the value of the only sample with these labels."""
    (number,) = (
        sample.value
        for sample in family.samples
        if sample.name == family.name + suffix and labels.items() <= sample.labels.items()
    )
    return float(number)


def ended(harness: PlanHarness, outcome: Outcome, **fields: Any) -> None:
    harness.attempt(
        decision=Decision.COMMITTED if outcome is Outcome.COMPLETED else Decision.ABORTED,
        outcome=outcome,
        ended_at=101.5,
        rounds=(ROUND,),
        **fields,
    )


def test_node_vote_and_vm_metrics_match_status_snapshot() -> None:
    harness = PlanHarness()
    harness.vm()
    harness.vm(WEB, owner="c", on=False, live=False)
    harness.die("b")

    metrics = metrics_of(snapshot(harness))

    assert value(metrics["hvlab_nodes"], state="Up") == 2
    assert value(metrics["hvlab_nodes"], state="Down") == 1
    assert value(metrics["hvlab_votes"]) == 3
    assert value(metrics["hvlab_votes_needed"]) == 2
    assert value(metrics["hvlab_quorum"]) == 1
    assert value(metrics["hvlab_vms"], node="a", state="Online") == 1
    assert value(metrics["hvlab_vms"], node="c", state="Offline") == 1


def test_completed_migration_updates_counters_and_histograms() -> None:
    harness = PlanHarness()
    harness.vm()
    ended(harness, Outcome.COMPLETED, parts=(("pause", 0.001), ("commit", 0.004)))
    total_s = snapshot(harness).attempts[0]["total_s"]

    metrics = metrics_of(snapshot(harness))

    assert value(metrics["hvlab_migrations"], "_total", outcome="completed") == 1
    assert value(metrics["hvlab_migrations"], "_total", outcome="failed") == 0
    assert value(metrics["hvlab_migration_seconds"], "_sum") == total_s
    blackout = metrics["hvlab_migration_blackout_seconds"]
    assert value(blackout, "_bucket", le="0.005") == 1, "a bound belongs to its bucket"
    assert value(blackout, "_bucket", le="+Inf") == value(blackout, "_count") == 1
    assert value(metrics["hvlab_migration_wire_bytes"], "_total") == ROUND.wire_bytes


def test_failed_migration_is_counted_but_not_timed() -> None:
    harness = PlanHarness()
    harness.vm()
    ended(harness, Outcome.FAILED)

    metrics = metrics_of(snapshot(harness))

    assert value(metrics["hvlab_migrations"], "_total", outcome="failed") == 1
    assert value(metrics["hvlab_migration_seconds"], "_count") == 0


def test_active_migration_exports_bytes_sent_and_rate() -> None:
    harness = PlanHarness()
    harness.vm()
    row = harness.attempt()
    under_way = {row.id: ActiveAttempt(Transferring(), 98.0, pages_sent=1000)}

    metrics = metrics_of(build_snapshot(harness.state, Phase.LEADING, under_way))

    assert value(metrics["hvlab_migration_sent_bytes"], vm="sql01") == 1000 * PAGE_BYTES
    assert value(metrics["hvlab_migration_sent_bytes_per_second"]) == 500 * PAGE_BYTES


def test_follower_exports_only_leadership_and_term() -> None:
    seen = snapshot(PlanHarness(), Phase.DEPOSED)
    seen.state.is_mirror = True

    assert sorted(metrics_of(seen)) == ["hvlab_coordinator_leads", "hvlab_term"]


def test_events_are_counted_by_level() -> None:
    events = metrics_of(snapshot(PlanHarness()), info=7, critical=1)["hvlab_events"]

    assert value(events, "_total", level="info") == 7
    assert value(events, "_total", level="error") == 0


@pytest.mark.parametrize(
    "family", [*collect_metrics(snapshot(PlanHarness()), {})], ids=lambda family: family.name
)
def test_every_metric_is_documented(family: Metric) -> None:
    name = f"{family.name}_total" if family.type == "counter" else family.name

    assert family.documentation.endswith(".")
    assert f"`{name}`" in API.read_text()


async def test_metrics_endpoint_counts_events_since_first_scrape() -> None:
    async with coordinator() as bench:
        url = f"{bench.url.removesuffix('/api/v1')}/metrics"
        async with bench.http.get(url) as first:
            assert first.content_type == "text/plain"
            assert 'hvlab_events_total{level="info"} 0.0' in await first.text()
        await bench.form(ScriptedAgent("node1"))

        async with bench.http.get(url) as answer:
            text = await answer.text()

        events = [event["level"] for event in await bench.get("/log")]
    assert 'hvlab_nodes{state="Up"} 1.0' in text
    assert f'hvlab_events_total{{level="info"}} {events.count("info") - 1}.0' in text
