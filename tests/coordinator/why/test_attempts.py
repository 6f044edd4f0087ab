"""Explanations of simulated migrations, and the cause that each must rank first."""

import re
from collections.abc import Callable
from typing import Any

import pytest

from coordinator.membership.pauses import PauseNode
from coordinator.why.attempts import explain_attempt
from coordinator.why.blackouts import explain_blackout
from coordinator.why.causes import Answer
from lab.verify.simulation.cuts import cut_between
from protocol.names import AttemptId, Step
from tests.coordinator.why.lab import ONE, SQL, THREE, TWO, WEB, AskedLab, by_question


def first(answers: dict[str, Answer], about: str) -> str:
    return answers[about].causes[0].code


def evidence(answers: dict[str, Answer], about: str) -> str:
    """Return the first cause's evidence as text, with event ids."""
    said = answers[about].causes[0].evidence
    return " ".join(f"{entry.text} ({entry.event})" for entry in said)


def busy_guest() -> AskedLab:
    lab = AskedLab(writes=60, pages=64)
    lab.migrate()
    lab.run(25.0)
    return lab


def calm_guest() -> AskedLab:
    lab = AskedLab(writes=1)
    lab.migrate()
    lab.run(5.0)
    return lab


def pages_after_the_switch() -> AskedLab:
    lab = AskedLab(writes=60, pages=64)
    lab.migrate(policy="post-copy")
    lab.run(10.0)
    return lab


def target_killed() -> AskedLab:
    lab = AskedLab(writes=60, pages=64)
    lab.migrate()
    lab.run(3.0)
    lab.cluster.machines[TWO].kill()
    lab.run(15.0)
    return lab


def connection_broken() -> AskedLab:
    """Reset the migration stream in mid-transfer and cut the link for four seconds."""
    lab = AskedLab(pages=64)
    lab.migrate()
    lab.run(0.5)
    agent, cut = lab.cluster.machines[ONE].agent, cut_between(lab.cluster, ONE, TWO)
    assert agent is not None
    cut.inject()
    agent.streams[AttemptId(1)].on_broken("it was reset")
    lab.run(4.0)
    cut.heal()
    lab.run(10.0)
    return lab


def coordinator_killed() -> AskedLab:
    """Kill the coordinator at the commit step (S11), while the guest is paused."""
    lab = AskedLab()

    def reached(step: Step, _: Any) -> None:
        if step is Step.COMMIT:
            lab.cluster.coordinators["c1"].kill()

    lab.cluster.on_step.append(reached)
    lab.migrate()
    lab.run(5.0)
    lab.cluster.coordinators["c1"].start()
    lab.run(10.0)
    return lab


def queued() -> AskedLab:
    lab = AskedLab(writes=60, pages=64)
    lab.create(WEB, THREE, writes=1)
    lab.migrate()
    lab.migrate(WEB, TWO, waits=True)
    lab.run(25.0)
    return lab


def test_record_says_whether_pre_copy_ended_at_a_limit() -> None:
    assert busy_guest().records[0]["stopped_at_limit"] is True
    assert calm_guest().records[0]["stopped_at_limit"] is False
    assert pages_after_the_switch().records[0]["stopped_at_limit"] is False


STORIES: list[tuple[Callable[[], AskedLab], int, str, str, str]] = [
    (busy_guest, 1, "total", "writes", "From round 1 on, the guest dirtied 0.164 MB/s"),
    (busy_guest, 1, "blackout", "last-pages", "dirtied 0.25 MiB during round 9"),
    (calm_guest, 1, "total", "memory", ""),
    (pages_after_the_switch, 1, "total", "pull", ""),
    (target_killed, 1, "outcome", "failed", "node2 was removed from the active membership"),
    (target_killed, 1, "total", "unfinished", ""),
    (connection_broken, 1, "total", "broken", ""),
    (coordinator_killed, 1, "blackout", "commit", "leader in term 2. (9001)"),
    (queued, 2, "total", "queue", "queued with high priority: Node node2 is busy"),
]


@pytest.mark.parametrize(
    ("build_lab", "attempt", "about", "code", "shown"),
    STORIES,
    ids=lambda value: getattr(value, "__name__", None),
)
def test_largest_cause_is_ranked_first(
    build_lab: Callable[[], AskedLab], attempt: int, about: str, code: str, shown: str
) -> None:
    answers = build_lab().why(attempt)

    assert first(answers, about) == code
    assert shown in evidence(answers, about)
    shares = [cause.share or 0.0 for cause in answers["total"].causes]
    assert sum(shares) == pytest.approx(1.0)
    explained_s = sum(cause.seconds or 0.0 for cause in answers["total"].causes)
    assert explained_s == pytest.approx(answers["total"].seconds, rel=0.02)


def test_refused_migration_is_explained_by_outcome_only() -> None:
    lab = AskedLab()
    lab.migrate(to=ONE)
    lab.run(1.0)

    answers = lab.why(1)

    assert list(answers) == ["outcome"]
    assert answers["outcome"].causes[0].message.startswith(f"VM {SQL} is already on node node1")


def prediction_of(rate_mb_per_s: float, basis: str) -> dict[str, Any]:
    return {"wire_bytes_per_s": rate_mb_per_s * 1e6, "basis": basis}


def large(lab: AskedLab, **changed: Any) -> list[dict[str, Any]]:
    """Return the first attempt's rounds with 100 times the bytes, to give a throughput."""
    rounds = lab.records[0]["rounds"]
    return [{**round_, "wire_bytes": 100 * round_["wire_bytes"], **changed} for round_ in rounds]


def test_throughput_below_history_is_a_separate_cause() -> None:
    """At 32.8 MB/s the rounds would have taken half of their time."""
    lab = busy_guest()
    before = prediction_of(32.768, "the last 2 migrations between node1 and node2")

    answers = lab.why(1, rounds=large(lab, seconds=1.6, round_trip_s=0.0), predicted=before)

    causes = {cause.code: cause for cause in answers["total"].causes}
    assert causes["wire"].message == "Network throughput was 16.4 MB/s instead of 32.8 MB/s."
    assert causes["wire"].seconds == pytest.approx(8.0)
    assert causes["writes"].seconds == pytest.approx(7.2)
    assert "based on the last 2 migrations between node1 and node2." in evidence(answers, "total")
    assert "the two nodes' processors was not recorded" in str(answers["total"].unrecorded)


@pytest.mark.parametrize(
    "basis",
    [
        "no comparable earlier migration: assuming 100 MB/s to 8 GB/s",
        # As earlier versions stored it.
        "no migration whose speed would tell: 100 MB/s to 8 GB/s are assumed",
    ],
)
def test_assumed_throughput_is_not_used_as_baseline(basis: str) -> None:
    lab = busy_guest()
    guessed = prediction_of(1000, basis)

    assert first(lab.why(1, rounds=large(lab), predicted=guessed), "total") == "writes"


@pytest.mark.parametrize(
    ("policy", "cpu_s", "code"),
    [("clark:share=0.5", 0.0, "policy"), ("2008r2", 0.0, "wire"), ("2008r2", 1.6, "processors")],
)
def test_slow_migration_is_attributed_to_policy_network_or_cpu(
    policy: str, cpu_s: float, code: str
) -> None:
    lab = busy_guest()

    answers = lab.why(
        1,
        policy=policy,
        rounds=large(lab, cpu_s=cpu_s),
        predicted=prediction_of(100, "the last migration"),
    )

    assert first(answers, "total") == code


def test_concurrent_migration_on_same_network_is_evidence() -> None:
    lab = busy_guest()
    record = {**lab.records[0], "rounds": large(lab)}
    other = {**record, "attempt": 2, "vm": "web01", "source": "node3"}
    elsewhere = {**other, "attempt": 3, "network": "another"}
    later = {**other, "attempt": 4, "asked_at": record["ended_at"]}
    slow = {**record, "predicted": prediction_of(100, "the last migration")}

    _, answers = explain_attempt(slow, [record, other, elsewhere, later], lab.log)

    said = evidence(by_question(answers), "total")
    assert re.findall(r"Attempt \d of \w+ .*?\.", said) == [
        "Attempt 2 of web01 ran concurrently for 17."
    ]


def test_other_traffic_in_nic_counters_is_evidence() -> None:
    lab = busy_guest()
    rounds = [{**round_, "nic_bytes": round_["wire_bytes"] * 100 // 69} for round_ in large(lab)]

    slow = lab.why(1, rounds=rounds, predicted=prediction_of(100, "the last migration"))
    unknown = lab.why(1, rounds=rounds)

    fragment = "Other traffic made up 31% of what node1 sent over network lan"
    assert fragment in evidence(slow, "total")
    assert fragment in str(unknown["total"].causes)
    assert "network lan" not in str(slow["total"].unrecorded)


def test_rate_limit_is_named_in_first_cause() -> None:
    lab = calm_guest()
    transfer_options = {**lab.records[0]["transfer_options"], "rate_bytes_per_s": 170_000}

    answers = lab.why(1, transfer_options=transfer_options)

    assert "capped by the limit of 0.17 MB/s" in answers["total"].causes[0].message
    assert answers["total"].unrecorded == ()


def test_explanation_names_drain_as_trigger() -> None:
    lab = AskedLab()
    lab.cluster.submit(PauseNode(ONE, drain=True))
    lab.run(10.0)

    said, _ = explain_attempt(lab.records[0], [], lab.log)

    assert said.endswith("has completed; node node1 is being drained.")


def test_incomplete_blackout_is_not_explained() -> None:
    assert explain_blackout({"blackout": {"resume": 0.004}, "blackout_s": None}, ()) is None


def test_pause_of_an_aborted_migration_is_explained() -> None:
    lab = AskedLab(writes=60, pages=64)
    lab.migrate()
    cluster = lab.cluster
    deadline_s = cluster.world.now + 60
    cluster.world.run_while(lambda: cluster.steps.get(1) is not Step.LAST_PAGES, deadline_s, 0.001)
    lab.run(0.3)
    cluster.machines[TWO].kill()
    lab.run(15.0)

    cause = lab.why(1)["blackout"].causes[0]
    assert cause.code == "last-pages"
    assert "aborted" in cause.message
    assert cause.seconds == pytest.approx(0.3, abs=0.1)
