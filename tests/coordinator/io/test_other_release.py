"""One cluster runs one release: a node, a client or a lab of another is refused."""

import asyncio
import contextlib
import json

import msgpack
import pytest
from aiohttp.test_utils import TestClient, TestServer

from cli.io.runner import LiveRunner, invoke
from coordinator.io.api.server import RELEASE_HEADER, unavailable_application
from lab.commands.labs import find_lab
from lab.commands.program import program_to_run
from lab.common.errors import LabError, LabOfOtherRelease
from lab.process.home import Home
from protocol.codec import LENGTH, RELEASE_MARK
from protocol.errors import StoreError
from protocol.io.link import open_link, serve_links
from protocol.messages import HelloRejected
from protocol.version import UNSTATED_RELEASE, UPGRADE_STEPS, VERSION
from tests.cli.fake_api import FakeApi, error, serving
from tests.support.auth import LoggingAuth
from tests.support.lab.home import put

WITHIN_S = 30.0
HELLO = b"\x01" + msgpack.packb(["Hello", "hv3", *["a field of another layout"] * 20])


@pytest.mark.parametrize(
    ("hello", "release"),
    [(HELLO, UNSTATED_RELEASE), (bytes([RELEASE_MARK, 6]) + b"99.0.0" + HELLO, "99.0.0")],
    ids=["earlier", "later"],
)
@pytest.mark.parametrize("secret", [{}, {"secret": None}], ids=["secret", "no secret"])
async def test_node_is_refused_with_both_releases_before_the_coordinator_sees_it(
    hello, release, secret
):
    admitted = []

    async def on_link(link):
        admitted.append(link)

    auth = LoggingAuth("coordinator", **secret)
    async with (
        await serve_links("127.0.0.1", 0, on_link, auth=auth) as server,
        await open_link(server.host, server.port) as link,
    ):
        await link.authenticate(LoggingAuth("hv3", **secret), WITHIN_S)
        link._write(LENGTH.pack(len(hello)) + hello)
        answer = await asyncio.wait_for(link.receive(), WITHIN_S)
        logged = await auth.only_reason()

    assert isinstance(answer, HelloRejected)
    for text in (release, VERSION, UPGRADE_STEPS):
        assert text in answer.reason
        assert text in logged
    assert [failure.peer for failure in auth.failures.current()] == ["hv3"]
    assert admitted == []


async def test_api_refuses_a_client_of_another_release():
    app = unavailable_application(lambda: StoreError("not reached"), (), None)
    async with TestClient(TestServer(app)) as client:
        response = await client.post("/api/v1/vms", headers={RELEASE_HEADER: "99.0.0"})
        refusal = (await response.json())["error"]

    assert refusal["code"] == "other-release"
    assert "99.0.0" in refusal["message"]
    assert VERSION in refusal["message"]


def test_shell_does_not_run_a_script_against_another_release():
    with serving(FakeApi()) as fake:
        fake.answers["GET /clusters"] = [(409, error("other-release", "It runs hvlab 99.0.0."))]

        code = invoke(program_to_run, ["shell", "--api", fake.url, "-c", "exit 7"], LiveRunner())

    assert code == 1


def test_running_lab_without_a_release_is_refused_except_to_stop_it(tmp_path, monkeypatch):
    monkeypatch.setenv("HVLAB_HOME", str(tmp_path))
    monkeypatch.delenv("HVLAB_API", raising=False)
    path = put(Home(tmp_path), "demo").state_dir / "lab.json"
    data = json.loads(path.read_text())
    del data["release"]
    path.write_text(json.dumps(data))
    found = []

    def find_api(name):
        with contextlib.suppress(LabOfOtherRelease):
            found.append(find_lab(name).name)
        raise LabError("the test's lab has no API")

    with pytest.raises(LabOfOtherRelease, match=f"{UNSTATED_RELEASE}.*{VERSION}.*down --keep"):
        find_lab("demo")
    invoke(program_to_run, ["vm", "start", "web"], LiveRunner(find_api))
    assert found == []
    invoke(program_to_run, ["vm", "save", "web"], LiveRunner(find_api))
    assert found == ["demo"]
