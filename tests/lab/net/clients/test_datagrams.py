import socket

import pytest

from lab.net.clients.datagrams import DatagramClient


def test_lost_datagrams_are_counted_and_late_replies_are_not() -> None:
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_DGRAM)
    client = DatagramClient(ours)
    sent = []
    for now in (1.0, 1.5, 2.0):
        client.send(now)
        sent.append(theirs.recv(100))
    theirs.send(b"7 " + sent[1])
    assert not client.receive(2.5)  # it waits for the answer to the third
    theirs.send(b"8 " + sent[2])
    assert client.receive(2.6)
    assert (client.answers, client.lost) == (2, 1)
    assert client.gap_s == pytest.approx(1.5)
    assert not client.error
    ours.close()
    theirs.close()


def test_reply_without_a_matching_request_is_an_error() -> None:
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_DGRAM)
    client = DatagramClient(ours)
    client.send(1.0)
    theirs.send(b"1 datagram 2 of this client")
    assert not client.receive(1.1)
    assert "matches no request" in client.error
    ours.close()
    theirs.close()
