"""A refusal names the dialog's field, and says which of several changes were made."""

from functools import partial

import pytest

from cli.errors import CliError, Inconclusive, RequestRefused
from console.model.refusals import ChangeRefused, label_at_fault, with_labels
from console.model.scripts.lines import Request
from console.server.api import Api
from console.server.changes import Change, in_turn
from protocol.error_codes import ErrorCode

LABELS = {"name": "Name", "memory": "Memory", "notes": "Notes", "vlan_id": "VLAN"}


def refusal(code: ErrorCode, message: str, **body: object) -> ChangeRefused:
    refused = RequestRefused(code.status, code, message, {})
    return ChangeRefused(refused, Request("PATCH", "/vms/db", body))


def test_code_is_about_a_field_only_if_that_was_sent():
    too_large = partial(refusal, ErrorCode.TOO_LARGE, "It is too large.")

    assert label_at_fault(too_large(memory="9TiB", notes=""), LABELS) == "Memory"
    assert label_at_fault(too_large(notes="long"), LABELS) == "Notes"


def test_refusal_of_the_whole_request_names_no_field():
    assert label_at_fault(refusal(ErrorCode.VM_BUSY, "Wait.", memory="1GiB"), LABELS) == ""


def test_name_that_the_user_typed_is_not_taken_for_a_field():
    exists = refusal(ErrorCode.VM_EXISTS, "VM 'vlan_id' exists.", name="vlan_id")

    assert label_at_fault(exists, LABELS) == "Name"
    assert with_labels(str(exists), "Name", LABELS) == "Name: VM 'vlan_id' exists."


class FailingCluster:
    """Stands for a feed and its client. It passes every dry run, and then fails to add one node."""

    def __init__(self, node: str, error: CliError) -> None:
        self._node = node
        self._error = error

    def client(self) -> "FailingCluster":
        return self

    def fetch_soon(self) -> None:
        pass

    async def post(self, path: str, body: dict[str, str]) -> None:
        if path == "/nodes" and body["node"] == self._node:
            raise self._error


UNREACHABLE = RequestRefused(409, ErrorCode.NODE_UNREACHABLE, "It is unreachable.", {})


@pytest.mark.parametrize(
    ("node", "error", "notes"),
    [
        ("a", UNREACHABLE, []),
        ("b", UNREACHABLE, ["Done: add a. Not done: add b; add c."]),
        ("b", Inconclusive("timed out"), ["Done: add a. Possibly done: add b. Not done: add c."]),
    ],
)
async def test_unforeseen_failure_says_what_was_done(node, error, notes):
    api = Api(FailingCluster(node, error), read_only=False)
    changes = [Change(f"add {name}", partial(api.post, "/nodes", {"node": name})) for name in "abc"]

    with pytest.raises(CliError) as raised:
        await in_turn(api, changes)

    assert getattr(raised.value, "__notes__", []) == notes
