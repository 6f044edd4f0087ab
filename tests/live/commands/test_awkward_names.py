"""Every command takes and prints names as they are. The commands are read from the program."""

import json

import pytest
import typer

from cli.errors import EXIT_OK
from coordinator.io.api.models import NAME_CHARS_MAX
from lab.commands.program import program
from protocol.naming import VM_NAME_CHARS_MAX
from tests.compatibility.live.batch import NOT_YET
from tests.live.cli import WITHIN_S, Cli
from tests.support.polling import attempts

TOPOLOGY = """\
name: names
personality: 2022
timing: {delay: 1s, threshold: 30}
properties: {AutoBalancerMode: 0}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {memory: 1GiB}, node2: {memory: 1GiB}}
san: {luns: [{name: data, size: 64MiB, use: volume}]}
vms: {bystander: {memory: 1MiB, node: node1}}
"""
MARKUP = "[b]Straße İς [/x] :zap: ?*"
NAMES = {
    "markup": (MARKUP, "[b]Straße İς"),
    "wildcard": ("*", "[a-z]"),
    "longest": ("ß" * VM_NAME_CHARS_MAX, "ß" * 90),
}
"""A name, and the nearest that a file may have."""

TOUR = """
  vm create {name} --memory 1MiB --fill zero --disk 1MiB --dynamic-disks --node node1 --off
  vm set {name} --notes {name}
  vm rename {name} other
  vm rename other {name}
  vm upgrade {name} !
  vm add-dvd {name} --slot IDE:1:1 ?
  vm insert {name} {folder}/missing.iso ! ?
  vm eject {name} ! ?
  vm move-drive {name} IDE:1:1 IDE:0:1 ?
  vm remove-drive {name} IDE:0:1 ?
  switch create node1 {short} --type private
  switch set node1 {short} --notes {name}
  switch rename node1 {short} other ?
  switch rename node1 other {short}
  vm add-adapter {name} --adapter-name {short}
  vm set-adapter {name} {short} --vlan-id 5
  vm remove-adapter {name} {short}
  vhd create {vhd} 1MiB --dynamic
  vhd show {vhd}
  vhd resize {vhd} 2MiB
  vhd compact {vhd}
  vhd convert {vhd} Volume1/base.vhd --dynamic ?
  vhd delete {vhd}
  vhd create {vhd} --parent Volume1/base.vhd
  vhd set-parent {vhd} Volume1/base.vhd
  vhd merge {vhd}
  vhd copy Volume1/base.vhd {vhd}
  vhd delete Volume1/base.vhd ?
  vhd move {vhd} Volume1/other.vhd ?
  vhd move Volume1/other.vhd {vhd}
  vm add-disk {name} --path {vhd}
  vhd list --vm {name}
  vm remove-disk {name} 2 --delete-file
  vm remove-role {name}
  vm make-ha {name}
  vm move-storage {name} --to Volume1 !
  checkpoint create {name} {name}
  checkpoint list {name}
  checkpoint rename {name} {name} other
  checkpoint rename {name} other {name}
  checkpoint apply {name} {name}
  checkpoint export {name} {name} {folder}/checkpoint
  checkpoint delete {name} {name}
  vm export {name} {folder}/export
  vm start {name}
  vm pause {name}
  vm resume {name}
  estimate {name} --to node2 --window 100ms
  migrate {name} --to node2
  why {name}
  migrations {name}
  trace record {name} {folder}/trace.json --duration 100ms --interval 50ms
  group move {name} --to node1
  vm save {name}
  vm discard-state {name}
  group start {name}
  vm shut-down {name}
  resource start {resource}
  resource stop {resource}
  resource set {resource} RestartThreshold=3
  resource show {resource}
  resource list --group {name}
  resource rename {resource} {short} !
  group set {name} Priority=3000
  group show {name}
  group refresh {name}
  group reset-failures {name}
  group stop {name}
  vm stop {name}
  vm show {name}
  vm list
  group list
  status
  events --group {name}
  affinity create {name} type=SameNode groups={name}
  affinity set {name} soft=false
  affinity list
  group-set create {name} groups={name}
  group-set set {name} startup_delay=1
  group-set list
  switch list
"""
CLEAN_UP = """
  affinity delete {name}
  group-set delete {name}
  switch remove node1 {short}
  vm delete {name}
"""
"""Each line succeeds and prints a name. With `!` it may be refused, and with `?` print none."""

ONLY_REFUSED = """
  client, vm ssh, vm console, group fail, resource fail, cluster get, cluster set, cluster remove,
  bench, trace show, network rename, disk rename, csv rename, fault inject, fault arm
"""
"""The commands that take one of `FREE_NAMES`, and get one only when nothing has that name."""

FREE_NAMES = {"NAME", "VM", "GROUP", "RESOURCE", "CHECKPOINT", "SWITCH", "PATH", "NEW_NAME"}
"""The arguments that may have any punctuation, unlike the name of a node."""

NOT_REFUSED = """
  shell, completion, complete-line, record, secret create, cluster backup, cluster create,
  affinity create, group-set create
"""
"""The commands that would run their argument, or create something of that name."""


def commands(command=None, words=()):
    """Yield the words of each command, and the metavars of its arguments."""
    command = command or typer.main.get_group(program())
    for word, subcommand in getattr(command, "commands", {}).items():
        yield from commands(subcommand, (*words, word))
    if not hasattr(command, "commands"):
        arguments = [param for param in command.params if param.param_type_name == "argument"]
        yield " ".join(words), [(argument.metavar or "").strip("[].") for argument in arguments]


def listed(text):
    return {command.strip() for command in text.split(",")}


def squeezed(text):
    """Remove the line breaks and the padding that a table adds."""
    return "".join(text.split())


@pytest.fixture(scope="module")
def cli(tmp_path_factory):
    cli = Cli(tmp_path_factory.mktemp("names"), TOPOLOGY)
    cli.env["COLUMNS"] = "1000"
    cli.data("up", str(cli.topology), apart=True)
    yield cli
    cli.data("down", "--yes", apart=True)


def run(cli, args):
    """Return the exit code and all output. A refusal that only means "not yet" is retried."""
    for _ in attempts(WITHIN_S):
        code, out, err = cli.call(*args)
        if code == EXIT_OK or "internal error" in err:
            break
        _, as_json, _ = cli.call(*args, "--json")
        if '"error"' not in as_json:
            return EXIT_OK, json.dumps(json.loads(as_json), ensure_ascii=False)
        if not any(f'"{transient}"' in as_json for transient in NOT_YET):
            break
    return code, out + err


def tour_problems(cli, lines, values):
    for line in lines.strip().splitlines():
        words = line.split()
        args = [word.format(**values) for word in words if word not in ("!", "?")]
        code, text = run(cli, args)
        names = (squeezed(values[key]) for key in ("name", "short", "file"))
        is_printed = any(name in squeezed(text) for name in names)
        has_failed = "internal error" in text or (code != EXIT_OK and "!" not in words)
        if has_failed or not (is_printed or "?" in words):
            yield f"{line.strip()}: exit code {code}: {text}"


def test_every_command_that_takes_a_free_name_is_in_the_tour():
    lines = [line.strip() for line in (TOUR + CLEAN_UP).splitlines()]

    forgotten = {
        command
        for command, arguments in commands()
        if FREE_NAMES.intersection(arguments)
        if not any(line.startswith(f"{command} ") for line in lines)
    }

    assert forgotten - listed(ONLY_REFUSED) - listed(NOT_REFUSED) == set()


def test_every_command_quotes_an_unknown_name_as_it_is(cli):
    problems = []
    for command, arguments in commands():
        if arguments and command not in listed(NOT_REFUSED):
            _, out, err = cli.call(*command.split(), *[MARKUP] * len(arguments))
            text = out + err
            printed = MARKUP.partition("/")[0] if "PATH" in arguments else MARKUP  # the volume
            is_changed = "Straße" in text and printed not in text
            if is_changed or "internal error" in text:
                problems.append(f"{command}: {text}")

    assert not problems, "\n".join(problems)


@pytest.mark.parametrize("kind", NAMES)
def test_commands_act_on_the_named_object_and_print_its_name(kind, cli, tmp_path):
    name, file = NAMES[kind]
    values = {
        "name": name,
        "short": name[:NAME_CHARS_MAX],
        "file": file,
        "vhd": f"Volume1/{file}.vhd",
        "resource": f"Virtual Machine {name}",
        "folder": str(tmp_path),
    }
    before = cli.data("vm", "show", "bystander")

    problems = list(tour_problems(cli, TOUR, values))
    for command, arguments in commands():
        if command.endswith(("list", "show")) and not arguments:
            _, out, err = cli.call(*command.split())
            if "internal error" in err or "\N{HIGH VOLTAGE SIGN}" in out:
                problems.append(f"{command}: {out}{err}")
    problems += tour_problems(cli, CLEAN_UP, values)

    assert not problems, "\n".join(problems)
    after = cli.data("vm", "show", "bystander")
    assert after["running"]
    assert after["epoch"] == before["epoch"]
