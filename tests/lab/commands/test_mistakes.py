"""The usual mistakes are accepted, or answered with the right command."""

import json
import re
import shlex

import pytest
import typer.main
from hypothesis import given, settings
from hypothesis import strategies as st

from cli.errors import EXIT_OK, EXIT_USAGE, Unreachable
from cli.io.runner import LiveRunner, invoke
from cli.mistakes.calls import find_call, is_malformed
from cli.mistakes.corrections import corrections
from cli.mistakes.doubts import misread_option
from cli.mistakes.help_words import respell_help
from lab.commands.program import program
from protocol.io.packages import ROOT
from tests.rigs.manual.command_reference import walk

EN_DASH = "\N{EN DASH}"
EM_DASH = "\N{EM DASH}"


@pytest.fixture(scope="module")
def root():
    return typer.main.get_group(program())


@pytest.fixture
def hvlab(capsys, monkeypatch, tmp_path):
    """Run a line without a lab, although one called sample is said to exist."""
    monkeypatch.setenv("HVLAB_HOME", str(tmp_path))
    monkeypatch.delenv("HVLAB_API", raising=False)

    def find_api(name):
        raise Unreachable("the command ran")

    def run(line):
        runner = LiveRunner(find_api, lab_names=lambda: ["sample"])
        code = invoke(program, shlex.split(line), runner)
        return code, "".join(capsys.readouterr())

    return run


@pytest.mark.parametrize(
    ("typed", "command"),
    [
        ("help", "hvlab"),
        ("/?", "hvlab"),
        ("help vm stop", "hvlab vm stop"),
        ("vm help", "hvlab vm"),
        ("vm help stop", "hvlab vm stop"),
        ("status help", "hvlab status"),
        ("drain /?", "hvlab drain"),
        ("drain -?", "hvlab drain"),
        ("drain node1 -Help", "hvlab drain"),
        (f"drain {EN_DASH}help", "hvlab drain"),
    ],
)
def test_other_ways_to_ask_for_help_print_it(hvlab, typed, command):
    code, output = hvlab(typed)

    assert code == EXIT_OK
    assert f"Usage: {command} [OPTIONS]" in output


@pytest.mark.parametrize(
    "line",
    ["vm start help", "shell -File a.ps1 /?", "shell -File a.ps1 -- -Help", "vm help --json"],
)
def test_help_word_that_the_command_takes_keeps_its_meaning(root, line):
    assert respell_help(root, line.split()) == line.split()


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        # Another command
        ("start", "up sample"),
        ("stop sample", "down --keep --name sample"),
        ("version", "--version"),
        ("kill node1", "fault kill node1"),
        ("kill", "fault kill NODE"),
        ("help kill", "fault kill --help"),
        ("vm migrate web01", "migrate web01"),
        ("vm move web01 -Node node3", "migrate web01 --to node3"),
        ("vm snapshot web01", "checkpoint create web01"),
        ("vm checkpoint list web01", "checkpoint list web01"),
        ("vm remove web01", "vm delete web01"),
        ("vm status", "vm list"),
        ("node drain node1", "drain node1"),
        ("node restart node1", "power restart node1"),
        ("cluster validate", "validate"),
        ("start vm web01", "vm start web01"),
        ("create vm web01", "vm create web01 --memory SIZE"),
        ("list vms", "vm list"),
        ("switches", "switch list"),
        ("VM List", "vm list"),
        # PowerShell
        ("Get-VM", "shell -Command Get-VM"),
        ("get-vm web01 --name sample", "shell -Command 'get-vm web01' --name sample"),
        ("Get-ClusterResource 'Disk 1'", """shell -Command 'Get-ClusterResource "Disk 1"'"""),
        ("help Get-VM", "shell -Command 'Get-Help Get-VM'"),
        ("add-disk sql01 1GiB", "vm add-disk sql01 1GiB"),
        ("patch.ps1 -Node node2", "rehearse patch.ps1 -- -Node node2"),
        ("powershell -ExecutionPolicy Bypass -File a.ps1", "shell -File a.ps1"),
        ("shell -NoProfile -File a.ps1 -Node node2", "shell -File a.ps1 -- -Node node2"),
        ("shell -Command Get-VM -Name web01", "shell -Command 'Get-VM -Name web01'"),
        # An argument for an option, and the reverse
        ("down sample", "down --name sample"),
        ("down other", "down --name other"),
        ("down all", "down --all"),
        ("migrate web01 node3", "migrate web01 --to node3"),
        ("migrate web01 sample", "migrate web01 --name sample"),
        ("events node1", "events --node node1"),
        ("vm create y 512MiB", "vm create y --memory 512MiB"),
        ("vm create y --memory 512 MiB", "vm create y --memory 512MiB"),
        ("vm start --name web01", "vm start web01"),
        ("drain --node node1", "drain node1"),
        ("checkpoint create -Name good -VMName sql01", "checkpoint create sql01 good"),
        ("disk show Cluster Disk 1", "disk show 'Cluster Disk 1'"),
        ("vm ssh web01 uname -a", "vm ssh web01 -- uname -a"),
        # The spelling or the place of an option
        ("vm create -Name y -MemoryStartupBytes 1GB", "vm create y --memory 1GB"),
        ("vm create y /memory:1GiB", "vm create y --memory 1GiB"),
        ("drain node1 -NoWait", "drain node1 --no-wait"),
        (f"drain node1 {EN_DASH}force {EM_DASH}to node2", "drain node1 --force --to node2"),
        ("vm rename a \u201cweb 1\u201d", "vm rename a 'web 1'"),
        ("node evict node3 -Force", "node evict node3 --yes"),
        ("--name sample status", "status --name sample"),
        ("status --cluster C2", "--cluster C2 status"),
    ],
)
def test_mistake_is_answered_with_the_right_command_first(hvlab, typed, meant):
    code, output = hvlab(typed)

    assert code == EXIT_USAGE
    assert output.count("\n") == 1
    assert output.partition(": try ")[2].strip().split(", or ")[0] == f"hvlab {meant}"


@pytest.mark.parametrize(
    "typed",
    ["fly", "vm restart web01", "vm kill web01", "csv migrate v", "vm start a b", "status web01"],
)
def test_nothing_is_suggested_that_applies_to_another_kind_of_object(hvlab, typed):
    code, output = hvlab(typed)

    assert code == EXIT_USAGE
    assert ": try " not in output
    assert output.endswith("--help\n")


def test_typo_gets_the_similar_name(hvlab):
    assert "did you mean 'status'" in hvlab("stauts")[1]


def test_unknown_option_with_one_hyphen_is_named_in_full(hvlab):
    assert "No such option: -Loud:" in hvlab("status -Loud")[1]


def test_scripts_option_gets_one_hint(hvlab):
    code, output = hvlab("rehearse patch.ps1 -Node node2")

    assert code == EXIT_USAGE
    assert output.endswith("(hvlab rehearse patch.ps1 -- -Node node2)\n")


def test_correction_is_in_the_json_error(hvlab):
    error = json.loads(hvlab("kill node1 --json")[1])["error"]

    assert error["code"] == "usage-error"
    assert error["message"].endswith("hvlab fault kill node1 --json")


def test_every_subcommand_is_found_from_the_top(root):
    for name, command in walk("hvlab", root):
        _, *group, word = name.split()
        has_many_namesakes = sum(word in getattr(g, "commands", ()) for g in root.commands.values())
        if group and not command.hidden and word not in root.commands and has_many_namesakes < 3:
            assert f"{name} --help" in corrections(root, [word, "--help"], []), name


def test_every_command_without_arguments_takes_a_labs_name_for_the_option(root):
    for name, command in walk("hvlab", root):
        found = find_call(root, name.split()[1:])
        is_plain = not (found.is_group or found.arguments or command.hidden)
        if is_plain and "--name" in found.options:
            assert corrections(root, [*found.path, "lab1"], ["lab1"]) == [f"{name} --name lab1"]


def test_every_cmdlet_is_recognised_in_any_case(root):
    rows = "\n".join(path.read_text() for path in (ROOT / "windows/pwsh/catalogue").glob("*/*.txt"))
    cmdlets = set(re.findall(r"^cmdlet (\w+-\w+) ", rows, re.MULTILINE))
    assert len(cmdlets) > 200

    for verb, cmdlet in {cmdlet.split("-")[0]: cmdlet for cmdlet in sorted(cmdlets)}.items():
        for typed in (cmdlet, cmdlet.lower()):
            assert corrections(root, [typed], []) == [f"hvlab shell -Command {typed}"], verb


@pytest.mark.parametrize(
    ("typed", "hint"),
    [
        ("vm create y --memory 512", "512MiB"),
        ("vm create y --memory 1GiB --disk=40", "40GiB"),
        ("vm set y --memory-maximum 4096", "4096MiB"),
        ("vm add-disk y 100", "100GiB"),
        ("vhd resize Volume1/a.vhd 100", "100GiB"),
        ("migrate y --delta 64", "64MiB"),
        ("migrate y --rate 100", "100MB/s"),
        ("bench --memory 512", "512MiB"),
        ("trace import a.csv a.json --memory 512", "512MiB"),
        ("shell -file a.ps1", "type --file"),
        (f"vm list {EN_DASH}json", "type --json"),
        ("fault slow node1 --delay 5", "5ms"),
    ],
)
def test_ambiguous_word_is_a_usage_error_with_its_remedy(hvlab, typed, hint):
    code, output = hvlab(typed)

    assert code == EXIT_USAGE
    assert output.count("\n") == 1
    assert hint in output


@pytest.mark.parametrize(
    "line",
    [
        "vm create y --memory 1073741824",
        "migrate y --delta 0 --streams 2",
        "vm set y --notes -Name",
        "vm export y /srv",
        "shell -Command Get-VM",
        "rehearse a.ps1 -- -Node node2",
    ],
)
def test_right_line_is_not_taken_for_a_mistake(root, line):
    assert misread_option(root, line.split()) is None


WORDS = [
    *[
        "vm",
        "node",
        "start",
        "list",
        "shell",
        "migrate",
        "Get-VM",
        "a.ps1",
        "sample",
        "",
        "1",
        "MB",
    ],
    *["--", "-", "--name", "--cluster", "--json", "-Name", "-File", "--to=", "/x", "\u201ca", "'"],
]


@settings(max_examples=100)
@given(st.lists(st.sampled_from(WORDS), max_size=5))
def test_every_correction_parses(root, args):
    misread_option(root, args)
    lines = corrections(root, args, ["sample"]) if is_malformed(root, args) else []

    assert not [line for line in lines if is_malformed(root, shlex.split(line)[1:])]
