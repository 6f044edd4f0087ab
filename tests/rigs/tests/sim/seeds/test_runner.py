"""The loop that all kinds of seed share: how a run fails, and what is printed."""

import io

from rich.console import Console

from lab.verify.simulation.cluster import SimConfig
from lab.verify.simulation.violation import Violation
from tests.rigs.sim.seeds.runner import Profile, SeedRun, simulate


class KillRun(SeedRun):
    recovery_timeout_s = 30.0

    def __init__(self, seed):
        super().__init__(seed, SimConfig())

    def run_with_faults(self):
        self.cluster.machines["node3"].kill()
        self.cluster.run(10.0)

    def heal(self):
        self.cluster.machines["node3"].start()

    def stats(self):
        return None


class UnhealedRun(KillRun):
    def heal(self):
        pass


def summarize(new_run):
    text = io.StringIO()
    profile = Profile("python -m tests.rigs.sim --kill", new_run, totals=lambda _: [])
    return simulate(profile, [7], processes=1, console=Console(file=text)), text.getvalue()


def test_cluster_that_does_not_recover_fails_with_a_replay_command():
    passed, output = summarize(UnhealedRun)

    assert not passed
    assert "not recovered 30 s" in output
    assert "slowest recovery: 30 s" in output
    assert "python -m tests.rigs.sim --kill --seed 7" in output


def test_safety_violation_is_reported_even_if_the_cluster_does_not_recover():
    class UnsafeRun(UnhealedRun):
        def check_history(self):
            raise Violation("I4", "a write was lost")

    assert "(I4)" in UnsafeRun(7).run().failure


def test_inconclusive_seed_does_not_pass():
    class WeakRun(KillRun):
        def inconclusive_reason(self):
            return "too few faults"

    passed, output = summarize(WeakRun)

    assert not passed
    assert "failed: none; inconclusive: [7]" in output
