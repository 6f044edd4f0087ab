"""How objects look to a person."""

from cli.powershell.formatting import table
from tests.cli.powershell.scripting import run
from tests.cli.powershell.test_evaluator import NODES


def test_neighbours_of_a_kind_share_a_table_and_numbers_end_at_the_right() -> None:
    assert run(NODES, "$nodes; 'text'").shown == (
        "\nName  State Vms\n----  ----- ---\nnode1 Up      3\nnode2 Down    0\n\ntext\n"
    )


def test_an_object_with_many_properties_is_a_list() -> None:
    shown = run("[pscustomobject]@{a=1; b=2; c=3; d=4; longer='x', 'y'}").shown

    assert shown == "\na      : 1\nb      : 2\nc      : 3\nd      : 4\nlonger : {x, y}\n\n"


def test_the_widest_column_gives_way() -> None:
    shown = table([("Name", ["a" * 50]), ("State", ["Online"])], 30)

    assert shown.splitlines()[-2:] == [f"{'a' * 19}... Online", ""]


def test_json_is_the_properties() -> None:
    ran = run(
        NODES, "$nodes[0] | ConvertTo-Json -Compress; 1, $null, $true | ConvertTo-Json -Compress"
    )

    assert ran.output == ['{"Name": "node1", "State": "Up", "Vms": 3}', "[1, null, true]"]


def test_what_is_inside_itself_is_shown_to_some_depth() -> None:
    ran = run("$a = @{b=1}; $a.b = $a; $l = 1, 2; $l[0] = $l", "$a; $l; $a, $l | ConvertTo-Json")

    assert "@{b=@{b=...}}" in ran.shown
    assert ran.complaints == []


def test_what_would_be_shown_can_be_a_text_or_a_file() -> None:
    ran = run(
        NODES,
        "($nodes | ft Name | Out-String).Length -gt 10; $nodes | ft Name | Out-File f -Append",
    )

    assert ran.output == [True]
    assert ran.files["f"].split() == ["Name", "----", "node1", "node2"]
