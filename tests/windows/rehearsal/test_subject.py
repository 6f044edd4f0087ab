"""What is said, and what is refused, before the first run."""

import pytest

from cli.errors import UsageError
from lab.topology.topology import builtin, dump_topology, parse_topology
from windows.rehearsal.node_names import with_node_names
from windows.rehearsal.stubs import Stub, Stubs, draft_stub_file
from windows.rehearsal.subject import Subject, load_program, load_script, outside_commands


def test_commands_that_reach_outside_are_named_unless_in_a_comment():
    text = "<#\ncurl\n#>\n# wget\n$ssh = 1\rsend-mailmessage\nNew-Object Net.Mail.SmtpClient"

    commands = outside_commands(Subject(name="a.ps1", text=text))

    assert commands == {"send-mailmessage": 6, "SmtpClient": 7}


@pytest.mark.parametrize("option", ["-i hosts", "-ihosts", "-vi hosts", "--inventory=hosts"])
def test_ansible_may_not_bring_its_own_inventory(option, tmp_path):
    program = tmp_path / "ansible-playbook"
    program.touch(mode=0o700)

    assert load_program(f"{program} -v", ["play.yml"]).arguments == ["-v", "play.yml"]
    with pytest.raises(UsageError, match="--group"):
        load_program(f"{program} {option}", ["play.yml"])


@pytest.mark.parametrize("load", [load_script, load_program])
@pytest.mark.parametrize("name", ["", "/", "no-such-file", "it's"])
def test_what_cannot_be_run_is_a_usage_error(load, name):
    with pytest.raises(UsageError):
        load(name, ())


def test_script_may_be_named_as_powershell_completes_it(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "patch.ps1").write_text("Get-VM")

    assert load_script(".\\patch.ps1", ()).path == str(tmp_path / "patch.ps1")
    for mistyped in (".\\other.ps1", ".patch.ps1"):
        with pytest.raises(UsageError, match="backslash"):
            load_script(mistyped, ())


@pytest.mark.parametrize("personality", ["2008r2", "2022"])
@pytest.mark.parametrize("count", [1, 2, 3, 6])
def test_default_topology_takes_any_number_of_named_nodes(personality, count):
    names = [f"HV0{number}" for number in range(count)]

    topology = with_node_names(builtin("sample", personality=personality), names)

    assert list(parse_topology(dump_topology(topology)).nodes) == names
    assert (topology.quorum.witness is None) == (personality == "2008r2" and count % 2 == 1)


@pytest.mark.parametrize("names", [[""], ["a", "A"], ["a b"], ["a", "coordinator"]])
def test_bad_node_names_are_refused(names):
    with pytest.raises(UsageError, match="--node-names"):
        with_node_names(builtin("sample"), names)


def test_draft_of_a_stub_file_has_each_name_once_and_no_code_of_the_script():
    names = ["Get-A", "Own\\get-a", "C:\\Tools\\psexec.exe", "Get-Stubbed", "a { }; Remove-Item"]
    missing = [Stub("module", "Own"), *(Stub("command", name) for name in names)]

    draft = draft_stub_file(missing, Stubs(defined=[Stub("command", "get-stubbed")]))

    assert draft.splitlines() == [
        "New-Module -Name Own { }",
        "function Get-A { }",
        "function psexec.exe { }",
    ]
