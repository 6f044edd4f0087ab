"""The call log's entries become calls."""

from protocol.client.calls import Call, merge_entries


def test_interleaved_entries_update_their_own_call_and_keep_its_start():
    calls = merge_entries(
        [
            {"id": "rotated", "result": "ok"},
            {"id": "a", "cmdlet": "Get-VM", "time": 1.0, "arguments": None},
            {"id": "b", "cmdlet": "Stop-VM", "time": 2.0},
            {"id": "a", "result": "ok", "took_s": 2.0, "time": 3.0},
        ]
    )

    assert calls == [
        Call(cmdlet="Get-VM", at=1.0, result="ok", took_s=2.0),
        Call(cmdlet="Stop-VM", at=2.0, result="running"),
    ]


def test_targets_come_from_the_writes():
    writes = ("POST /groups/my%20vm/move", "DELETE /vms/my%20vm?force=1", "POST /nodes/n1/pause")
    call = Call(cmdlet="Move-VM", writes=writes)

    assert (call.changes, call.vms, call.nodes) == (True, ("my vm",), ("n1",))
    assert not Call(cmdlet="Test-Cluster", writes=("POST /validations",)).changes


def test_call_prints_as_one_line_without_control_characters():
    arguments = {"Name": ["a", "it's"], "Force": True, "Notes": "x\n\x1b[2J"}
    call = Call(cmdlet="Set-VM", arguments=arguments, node="n1", script="/x/a.ps1", line=3)

    assert str(call) == "n1 a.ps1:3  Set-VM -Name a,'it''s' -Force -Notes 'x  [2J'  -> running"
