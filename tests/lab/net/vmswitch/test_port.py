"""Admission by epoch and lease, and the holding of input while a guest is paused."""

import pytest

from lab.net.vmswitch.port import QUEUE_MAX, Port
from protocol.vm_switch import Attach


def attach(epoch, until_s=10.0, *, is_boot=False):
    return Attach("10.0.1.254", "web01", "node1", epoch, until_s, is_boot)


@pytest.fixture
def port():
    port = Port()
    port.attach(attach(2))
    return port


def send(port, *payloads, now=0.0):
    for payload in payloads:
        port.offer(payload)
    return port.take_deliverable(now)


def test_worker_without_lease_is_rejected():
    assert "lease" in Port().rejection_reason(attach(1, until_s=5.0), 5.0)


def test_older_epoch_is_rejected_while_newer_guest_runs_or_is_paused(port):
    assert "stale epoch 1" in port.rejection_reason(attach(1), 0.0)
    port.detach(0, ())
    assert "stale epoch 1" in port.rejection_reason(attach(1), 0.0)
    assert port.rejection_reason(attach(2), 0.0) == port.rejection_reason(attach(3), 0.0) == ""


def test_address_can_be_reused_after_its_lease_has_ended(port):
    assert port.rejection_reason(attach(1, until_s=20.0), 10.0) == ""


def test_nothing_passes_after_lease_expiry_until_renewal(port):
    assert not port.is_open(10.0)
    assert send(port, b"a", now=10.0) == []
    port.renew(20.0, 0)
    assert port.take_deliverable(10.0) == [b"a"]


def test_unread_input_reaches_the_target_once_and_in_order(port):
    assert len(send(port, b"read", b"acknowledged", b"unread", b"in flight")) == 4
    port.renew(10.0, 2)
    port.detach(3, [b"unread"])
    assert send(port, b"during the pause") == []
    port.attach(attach(3))
    assert port.take_deliverable(0.0) == [b"unread", b"in flight", b"during the pause"]
    port.detach(3, ())
    port.attach(attach(4))
    assert port.take_deliverable(0.0) == []


def test_input_sent_to_a_lost_worker_is_not_repeated(port):
    send(port, b"maybe read")
    port.abandon()
    port.attach(attach(2))
    assert port.take_deliverable(0.0) == []


def test_rebooted_guest_gets_no_held_input(port):
    port.detach(0, [b"for the previous boot"])
    port.attach(attach(3, is_boot=True))
    assert port.take_deliverable(0.0) == []


def test_queue_is_bounded_until_the_worker_acknowledges(port):
    assert len(send(port, *[b"x"] * (QUEUE_MAX + 10))) == QUEUE_MAX
    assert send(port, b"dropped") == []
    port.renew(10.0, QUEUE_MAX + 10)
    assert send(port, b"next") == [b"next"]
