import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from cli.io.client import Client
from coordinator.membership.evicting import EvictNode
from coordinator.migration.migrate_request import MigrateVm
from coordinator.quorum.reconfigure import SetQuorum
from coordinator.vms.create_request import CreateVm
from lab.verify.scenarios.live.operations import send_request
from lab.verify.scenarios.requests import (
    OPERATOR_COMMANDS,
    RequestContext,
    build_request,
    http_call,
)
from protocol.names import (
    PAGE_BYTES,
    AttemptId,
    Fill,
    NodeName,
    QuorumMode,
    VmName,
    VmSpec,
    Witness,
    WitnessKind,
    Workload,
)

SPEC = VmSpec(PAGE_BYTES, Workload("idle"), Fill.ZERO, 1)
DISK = Witness("w", WitnessKind.DISK, "/w")
CONTEXT = RequestContext(SPEC, {QuorumMode.DISK_ONLY: DISK}.get, lambda: AttemptId(4))


def test_operator_commands_become_requests_and_faults_do_not() -> None:
    vm, node = VmName("a"), NodeName("node1")
    assert build_request(["vm", "a", "on", "node1"], CONTEXT) == CreateVm(
        vm, SPEC, node, start=True
    )
    assert isinstance(build_request(["migrate", "a", "to", "node1"], CONTEXT), MigrateVm)
    assert build_request(["evict", "node1"], CONTEXT) == EvictNode(node)
    assert build_request(["quorum", "DiskOnly"], CONTEXT) == SetQuorum(QuorumMode.DISK_ONLY, DISK)
    assert build_request(["kill", "node1"], CONTEXT) is None


@pytest.mark.parametrize(
    ("command", "call"),
    [
        ("set a Priority=3000", ("PATCH", "/groups/a", {"settings": {"Priority": 3000}})),
        (
            "set a PossibleOwners=node1,node2",
            (
                "PATCH",
                "/resources/Virtual%20Machine%20a",
                {"settings": {"PossibleOwners": ["node1", "node2"]}},
            ),
        ),
        ("configure a compatible=true", ("PATCH", "/vms/a", {"compatible": True})),
        ("evict node1", ("DELETE", "/nodes/node1", None)),
    ],
)
def test_command_becomes_http_call(command, call) -> None:
    assert http_call(command.split(), build_request(command.split(), CONTEXT)) == call


@pytest.mark.parametrize("command", OPERATOR_COMMANDS, ids=lambda command: command.form)
def test_every_command_has_a_request_and_a_call(command) -> None:
    samples = {"MODE": "DiskOnly", "NUMBER": "1", "RELEASE": "2016"}
    tokens = [samples.get(word, word) for word in command.form.split()]
    method, path, _ = http_call(tokens, build_request(tokens, CONTEXT))
    assert method in ("POST", "PUT", "PATCH", "DELETE")
    assert path.startswith("/")


@pytest.mark.parametrize(
    "command", ["start VM", "migrate VM to node1", "set VM Priority=1000", "set VM RestartAction=0"]
)
async def test_name_reaches_the_server_as_one_unchanged_segment(command):
    async def echo(request):
        return web.json_response(request.url.parts)

    name = "web 50%/#1"
    tokens = [name if word == "VM" else word for word in command.split()]
    async with RawTestServer(echo, host="127.0.0.1") as server:
        api = Client(f"http://127.0.0.1:{server.port}")
        segments = await send_request(api, tokens, build_request(tokens, CONTEXT))

    assert {name, f"Virtual Machine {name}"} & set(segments)
