"""A lab's etcd and SAN serve its owner, and no other user of the machine or web page."""

import asyncio
import socket

import pytest

from protocol.iscsi.text import write_text
from tests.live.cli import Cli
from tests.live.wires import needs_rights
from tests.san.io.serving import serving
from tests.support.needs import needs_program
from tests.support.other_user import ask, needs_other_user, other_users_socket

pytestmark = [needs_other_user, needs_program("etcd", "etcd-server")]

TOPOLOGY = """
name: private
timing: {delay: 250ms, threshold: 40}
networks: {lan: {subnet: 10.0.1.0/24}}
nodes: {n1: }
store: etcd
san: {networks: [lan], luns: [{name: d1, size: 64MiB}]}
"""
GET_VERSION = b"GET /version HTTP/1.0\r\n\r\n"
FROM_WEB_PAGE = b"GET /version HTTP/1.1\r\nHost: 127.0.0.1\r\nOrigin: http://page.invalid\r\n\r\n"
LOGIN_RESPONSE = b"\x23"


def discovery_login():
    text = write_text([("InitiatorName", "iqn.2026-01.test:a"), ("SessionType", "Discovery")])
    header = b"\x43\x81\0\0" + len(text).to_bytes(4, "big") + bytes(40)
    return header + text + bytes(-len(text) % 4)


def check_only_owner_is_served(at, request, expected):
    host, _, port = at.removeprefix("http://").rpartition(":")
    assert ask(socket.socket(), (host, int(port)), request).startswith(expected), at
    assert ask(other_users_socket(), (host, int(port)), request) == b"", at


def check_lab(record):
    for member in record.stores:
        peer = member.argv[member.argv.index("--initial-advertise-peer-urls") + 1]
        for url in (member.url, peer):
            check_only_owner_is_served(url, GET_VERSION, b"HTTP/1.0 200")
            host, _, port = url.removeprefix("http://").rpartition(":")
            refusal = ask(socket.socket(), (host, int(port)), FROM_WEB_PAGE)
            assert refusal.startswith(b"HTTP/1.1 403"), url
    if record.fabric == "loopback":
        check_only_owner_is_served(record.san.portals[0], discovery_login(), LOGIN_RESPONSE)


@pytest.mark.parametrize("fabric", ["loopback", pytest.param("netns", marks=needs_rights)])
def test_etcd_and_san_refuse_other_users_also_after_a_restart_and_a_resume(tmp_path, fabric):
    cli = Cli(tmp_path, TOPOLOGY)
    up = ("up", str(cli.topology), "--fabric", fabric)
    try:
        cli.data(*up, apart=True)
        check_lab(cli.home.lab())
        for name in ("e1", "san"):
            cli.data("fault", "kill", name)
        cli.data("fault", "heal", "--all")
        check_lab(cli.home.lab())

        cli.data("down", "--keep")
        cli.home.folder("private").chmod(0o755)
        cli.data(*up, apart=True)
        record = cli.home.lab()
        check_lab(record)
        assert record.state_dir.stat().st_mode & 0o777 == 0o700
        for name in ("e1", "san"):
            log = record.log_path(name).read_text()
            assert "Traceback" not in log
            assert ("from uid 65534" in log) == (name == "e1" or fabric == "loopback")
    finally:
        cli.run("down", "--all", "--yes")


async def test_san_started_by_hand_serves_its_user_and_a_trusted_subnet(tmp_path):
    async with serving(tmp_path, "--trust", "127.0.0.2") as san:
        portal = san.portal.removeprefix("iscsi://")
        host, _, port = portal.rpartition(":")

        def check():
            check_only_owner_is_served(portal, discovery_login(), LOGIN_RESPONSE)
            return ask(other_users_socket(), (host, int(port)), discovery_login(), "127.0.0.2")

        assert (await asyncio.to_thread(check)).startswith(LOGIN_RESPONSE)
