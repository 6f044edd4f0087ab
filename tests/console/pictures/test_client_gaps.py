"""Matching a client's samples with their causes, and drawing them."""

import pytest

from console.live import client_strip
from console.live.client_gaps import FAILOVER, LIVE, OTHER, QUICK, Sample, interruptions
from console.live.clients import VmClient
from console.model.state import ClusterState
from tests.console.pictures.api_data import text_of
from tests.support.parsed_html import MARKUP, ParsedHtml


def measured(until, *gaps):
    """Return samples from time 0. Each gap is a start, an end and the connection's error."""
    samples = []
    for at in (tenth / 10 for tenth in range(1, until * 10)):
        sample = Sample(at, 20, 0.001)
        for start, end, error in gaps:
            if start < at < end:
                sample = Sample(at, 5 * (at - start < 0.1), at - start)
            elif at - 0.1 < end <= at:
                sample = Sample(at, 5, end - start, error)
        samples.append(sample)
    return samples


def events(*rows):
    return [{"at": at, "id": number, "node": node} for at, number, node in rows]


def attempt(asked_at, ended_at, **fields):
    record = {"attempt": 1, "source": "a", "target": "b", "outcome": "completed", "state": "Done"}
    return {**record, "asked_at": asked_at, "ended_at": ended_at, "blackout_s": 0.01, **fields}


def test_each_gap_is_attributed_to_its_cause():
    samples = measured(20, (2.51, 2.53, ""), (5.05, 6.55, ""), (10.05, 16.05, "reset"))
    log = events(
        *((5.0, 1641, "b"), (5.8, 9034, "b"), (6.5, 9036, "c"), (6.5, 1201, "c")),
        *((15.0, 1069, "c"), (15.9, 1201, "a")),
    )

    gaps = interruptions(samples, log, [attempt(2.0, 2.6)])

    assert [(gap.kind, gap.source, gap.target, gap.error, gap.is_memory_lost) for gap in gaps] == [
        (LIVE, "a", "b", "", False),
        (QUICK, "b", "c", "", False),
        (FAILOVER, "c", "a", "reset", True),
    ]
    assert [gap.gap_s for gap in gaps] == pytest.approx([0.02, 1.5, 6.0])
    assert gaps[2].at == pytest.approx(10.05, abs=0.1)  # not 15.0, when it was detected


def test_connection_is_not_reported_as_held_before_the_next_reply():
    samples = measured(5, (2.05, 9.0, ""))

    gaps = interruptions(samples, [], [attempt(1.0, 2.2)])

    shown = text_of(client_strip.comparison(gaps))
    assert "In progress" in shown
    assert "held" not in shown
    assert "No reply for 2.9 s" in text_of(client_strip.status(samples, ""))


def test_failed_save_is_not_merged_with_a_later_failover():
    log = events((1.0, 1641, "a"), (1.5, 9035, "a"), (6.0, 1069, "a"), (6.9, 1201, "b"))

    gaps = interruptions(measured(9, (1.05, 1.55, ""), (4.05, 7.05, "reset")), log, [])

    assert [(gap.kind, gap.error) for gap in gaps] == [("Failed save", ""), (FAILOVER, "reset")]


def test_gap_without_an_event_is_listed_once():
    (gap,) = interruptions(measured(9, (2.05, 5.05, "")), [], [])

    assert (gap.kind, gap.gap_s) == (OTHER, pytest.approx(3.0))
    assert gap.ended_at is not None


def test_causes_before_the_client_started_and_refusals_are_ignored():
    earlier = events((-5.0, 1069, "a"), (1.95, 1201, "b"))
    attempts = [attempt(-9.0, -8.0), attempt(3.0, 3.0, outcome="refused")]

    assert interruptions(measured(5, (-0.05, 2.05, "")), earlier, attempts) == []


def test_markup_in_names_and_errors_is_escaped():
    def drawn(text):
        samples = measured(5, (1.05, 2.05, text))
        gaps = interruptions(samples, [], [attempt(1.0, 2.0, source=text)])
        return ParsedHtml(client_strip.comparison(gaps))

    assert drawn(MARKUP).structure == drawn("x").structure


async def test_chart_starts_anew_after_the_clock_has_stepped_back():
    async def samples():
        for sample in (*measured(5, (2.51, 2.53, "")), *measured(4)):
            yield sample

    state = ClusterState()
    state.attempts[1] = attempt(2.0, 2.6, vm="web")
    client = VmClient("web", samples())
    await client.task

    assert client.samples == measured(4)
    assert client.interruptions(state) == []
