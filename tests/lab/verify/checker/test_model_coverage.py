"""The model knows every write operation and every field of the API, and no secret."""

import json
import os
import re
from collections import Counter
from dataclasses import replace

import pytest

from coordinator.eventlog.io.event_stream import EventStream
from coordinator.io.api.openapi import document
from coordinator.io.api.registry import Handlers, routes
from coordinator.io.api.request_journal import RequestJournal
from coordinator.io.api.route import Call, Reply
from lab.verify.checker.model.fields import COMPARED, EXEMPT_RESPONSES, exempt_fields
from lab.verify.checker.model.transitions import TRANSITIONS
from lab.verify.recording.shown import shown_vm
from protocol.names import Timing
from tests.coordinator.store.instant_store import InstantStore
from tests.support.coordinator.api_registry import Nobody

HANDLERS = Handlers(Nobody(), EventStream(InstantStore(), Nobody().snapshot), Timing())
ROUTES = {route.name: route for route in routes(HANDLERS)}
SCHEMAS = {
    "vm": "Vm",
    "adapter": "NetworkAdapter",
    "group": "Group",
    "resource": "Resource",
    "node": "Node",
    "network": "Network",
    "volume": "Volume",
    "affinity rule": "AffinityRuleData",
    "group set": "GroupSetData",
    "drive": "VmDrive",
    "checkpoint": "Checkpoint",
    "vhd": "Vhd",
    "disk": "Disk",
    "switch": "NodeSwitch",
    "sites": "Sites",
    "quorum": "QuorumInFull",
    "migration networks": "MigrationNetworks",
}
SECRET = "hunter2"


@pytest.fixture(scope="module")
def schemas():
    return document(tuple(ROUTES.values()))["components"]["schemas"]


def test_every_write_operation_has_a_transition():
    """Add a new operation to lab/verify/checker/model/transitions.py."""
    assert set(TRANSITIONS) == {name for name, route in ROUTES.items() if route.method != "GET"}


@pytest.mark.parametrize("response", COMPARED)
def test_every_field_is_either_compared_or_exempt(response, schemas):
    """Add a new field to lab/verify/checker/model/fields.py."""
    listed = Counter([*COMPARED[response], *exempt_fields(response)])
    del listed["PersistentState"]  # one of a group's `settings`

    assert listed == Counter(schemas[SCHEMAS[response]]["properties"].keys())


def test_every_type_of_response_is_either_compared_or_exempt():
    """Add a new type of object to lab/verify/checker/model/fields.py."""
    paths = document(tuple(ROUTES.values()))["paths"].values()
    reads = [methods["get"]["responses"]["200"] for methods in paths if "get" in methods]
    answered = set(re.findall(r"#/components/schemas/(\w+)", json.dumps(reads)))
    exempt = {name for names in EXEMPT_RESPONSES.values() for name in names.split()}
    compared_by_row = {"Property", "CheckpointTree"}

    assert answered - {*SCHEMAS.values()} == exempt | compared_by_row


PROGRAM = {"env": {"PASSWORD": SECRET}, "command": ["login", SECRET]}


@pytest.mark.parametrize(
    ("operation", "body"),
    [
        ("createVm", {"name": "db", "memory": "16MiB", "append": f"key={SECRET}", **PROGRAM}),
        ("setVm", {"memory": "16MiB", **PROGRAM}),
    ],
)
async def test_journal_has_the_settings_of_a_request_but_no_secret(operation, body):
    async def accept(_call):
        return Reply(200, {})

    route = replace(ROUTES[operation], handle=accept)
    journal = RequestJournal()

    await journal.handle(route, Call({}, route.body.model_validate_json(json.dumps(body))))

    text = os.pread(journal.fd, 2**16, 0).decode()
    journal.close()
    assert json.loads(text.splitlines()[-1])["body"]["memory"] == 16 * 2**20
    assert SECRET not in text


def test_reading_has_no_secret_of_a_vm():
    idle = dict.fromkeys(("storage_move", "transfer", "checkpoint_job", "attempt"))
    vm = {"name": "db", "append": SECRET, "command": [SECRET], "files": {SECRET: "0"}, **idle}

    assert SECRET not in repr(shown_vm(vm, None))
