"""A leader that gets deltas knows what it would know from full reports."""

import random

from agent.membership.pong_delta import as_delta
from coordinator.connectivity.agents import Agents
from protocol.codec import decode, encode
from protocol.messages import CachedImage, Ping, Pong, RouteReport, VmReport
from protocol.names import Hold
from tests.coordinator.agent import FakeAgent
from tests.coordinator.large import cluster, create, state_of


def random_pong(rng, seq):
    vms = [VmReport(vm, 1, True, Hold.NONE, rng.randrange(2)) for vm in "xyz" if rng.random() < 0.8]
    routes = (RouteReport("b", "csv", rng.random() < 0.8),) if rng.random() < 0.8 else ()
    images = (CachedImage("w", 4096),) if rng.random() < 0.8 else ()
    return Pong("c", 1, "a-1", seq, 1, 5.0, routes, tuple(vms), None, images)


def test_deltas_reproduce_the_full_reports_despite_losses_and_stops():
    rng, agents, previous, deltas = random.Random(1), Agents(), None, 0
    agents.register(1, FakeAgent("a", print).hello(), 0.0)
    agent = agents.by_node("a")

    for seq in range(500):
        full = random_pong(rng, seq)
        sent, previous = (
            decode(encode(as_delta(full, None if agent.pong_seq is None else previous))),
            full,
        )
        if rng.random() < 0.1 or not agent.can_apply(sent):
            continue
        agent.on_pong(sent, float(seq))
        deltas += sent.delta is not None
        assert agent.vms == {report.vm: report for report in full.vms}
        assert (agent.routes, len(agent.cached_images)) == (full.routes, len(full.cached_images))
        if rng.random() < 0.3:
            agent.on_vm_stopped(rng.choice("xyz"), 1)

    assert deltas > 300


def test_an_unchanged_report_is_empty():
    pong = random_pong(random.Random(1), 1)

    sent = as_delta(pong, pong)

    assert pong.vms
    assert (sent.vms, sent.routes, sent.cached_images, sent.delta.removed_vms) == ((), (), (), ())


def test_the_leader_asks_for_a_full_report_after_a_lost_one():
    world = cluster(3)
    create(world, "v", "n00")
    link = world.links.pop("n00")
    world["n00"].receive(Ping(world["n00"].known, world.core.term, 1 << 48, accepts_delta=True))
    world.links["n00"] = link

    world.after(3)

    pings = [message for message in world["n00"].received if isinstance(message, Ping)]
    assert [ping.accepts_delta for ping in pings[-3:]] == [True, False, True]
    assert state_of(world).agents.by_node("n00").has_vm("v", 1)
