"""Which cases run under a limit, in a shard or by name, and what is listed as not tried."""

from dataclasses import replace

import pytest

from cli.errors import UsageError
from tests.windows.rehearsal.runs import DRAIN, DRAINED, PATCHED, RESTART, call, event, run
from windows.rehearsal.selection import Selection, Shard

RETRIED = run(calls=[replace(DRAIN, result="failed", fault="call-fails"), DRAIN])


def choose(clean, cases_max=100, **options):
    return Selection(cases_max=cases_max, **options).choose(clean)


def names(agenda):
    return [case.name for case in agenda.cases]


def reasons(agenda):
    return {each.fault: each.reason for each in agenda.not_tried}


@pytest.mark.parametrize(
    "clean", [PATCHED, DRAINED, run(calls=[RESTART, RESTART])], ids=["patch", "drain", "loop"]
)
def test_every_limit_that_leaves_out_a_case_prevents_a_pass(clean):
    every = names(choose(clean))

    assert choose(clean, len(every)).problem == ""
    for limit in range(1, len(every)):
        agenda = choose(clean, limit)
        assert "--max-cases" in agenda.problem
        assert names(agenda) == every[:limit], "the likeliest cases run"


def test_follow_up_beyond_the_limit_prevents_a_pass():
    agenda = choose(DRAINED, len(choose(DRAINED).cases))

    for case in agenda.take():
        agenda.follow_up(DRAINED, case, RETRIED)

    assert "--max-cases" in agenda.problem


@pytest.mark.parametrize("count", [1, 2, 3, 7, 50])
def test_shards_run_each_case_once(count):
    shards = [choose(PATCHED, shard=Shard(number, count)) for number in range(1, count + 1)]

    assert sorted(name for shard in shards for name in names(shard)) == sorted(
        names(choose(PATCHED))
    )


@pytest.mark.parametrize("number", [1, 2, 3])
def test_shard_does_not_depend_on_the_chosen_node_or_on_other_calls(number):
    def faults(clean):
        cases = choose(clean, shard=Shard(number, 3)).cases
        return [case.family() for case in cases if case.fault != "read-fails"]

    to_own_node = [PATCHED.events[0], event(1.2, 20418, "node1", "vm1")]
    with_a_poll = [DRAIN, call(9, "Get-VM", at=1.5), RESTART]

    assert faults(replace(PATCHED, events=to_own_node, calls=with_a_poll)) == faults(PATCHED)


@pytest.mark.parametrize("text", ["", "2", "0/2", "3/2", "1/0", "-1/2", "1/2/3", "a/b", "1/2\n"])
def test_invalid_shard_is_refused(text):
    with pytest.raises(UsageError, match="--shard"):
        Shard.parse(text)


def test_follow_up_is_run_by_the_worker_that_has_found_it():
    agenda = choose(DRAINED)
    assert "retried" in reasons(agenda)["keeps-failing"]

    taken = []
    for case in agenda.take():
        taken.append(case.name)
        agenda.follow_up(DRAINED, case, RETRIED)

    assert taken.count("keeps-failing@Suspend-ClusterNode:1") == 1
    assert "keeps-failing" not in reasons(agenda)


def test_faults_that_do_not_fit_are_listed_with_the_reason():
    not_tried = reasons(choose(DRAINED))

    assert "restarts no node" in not_tried["stays-down"]
    assert not not_tried.keys() & {"migration-fails", "source-dies"}


def test_accepted_case_without_a_result_is_listed_as_not_tried():
    agenda = choose(DRAINED)
    cases = {case.fault: case for case in agenda.cases}

    agenda.drop(cases["vm-off"], "it missed")

    assert reasons(agenda)["vm-off@vm1"] == "it missed"


def test_unknown_case_is_refused_with_the_known_ones():
    with pytest.raises(UsageError, match="call-fails@Suspend-ClusterNode:1"):
        choose(DRAINED, names=["call-fails@Stop-VM:1"])
