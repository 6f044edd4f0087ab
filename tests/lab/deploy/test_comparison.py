"""Changes by command and in the file, in either order, with the real commands on a simulation."""

import copy
import io
import random
import re
import shlex
from dataclasses import dataclass, replace
from urllib.parse import parse_qsl

import pytest
import yaml
from rich.console import Console

from cli.io.client import Client
from cli.io.runner import LiveRunner, invoke
from lab.commands.program import program
from lab.common.polling import until
from lab.deploy.applied import Applied
from lab.deploy.applying import Applier
from lab.deploy.vm_comparison import find_renames
from lab.topology.changes import settings_of
from lab.topology.topology import parse_topology
from tests.support.provisioning import provisioned

BASE = """\
name: office
personality: 2022
properties: {AutoBalancerMode: 0}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {hv1: {switches: [dmz, lab]}, hv2: {switches: [dmz]}, hv3: {}}
quorum: {witness: {disk: q}}
san:
  luns:
  - {name: data, size: 1GiB, use: volume}
  - {name: more, size: 1GiB, use: volume}
  - {name: spare, size: 1GiB, use: volume}
  - {name: q, size: 1GiB}
vhds: {Volume1/base.vhd: {size: 1MiB}}
vms:
  web: {memory: 8MiB, node: hv1, volume: Volume1, disk: 1MiB}
  cold: {memory: 8MiB, node: hv2, volume: Volume1, start: false,
    disks: [{size: 1MiB}, {size: 2MiB}]}
  books: {memory: 8MiB, node: hv1, volume: Volume1, disk: 3MiB, start: false}
  solo: {memory: 8MiB, node: hv2, volume: Volume1}
affinity_rules: {apart: {type: DifferentNode, groups: [web]}}
"""


@dataclass(frozen=True)
class Edit:
    """One change: as keys of the file, where None removes one, and as commands."""

    keys: dict
    commands: str


EDITS = [
    Edit(
        {"vms:web:disk": "2MiB"},
        "vm stop web; vhd resize Volume1/web/disk1.vhd 2MiB; vm start web",
    ),
    Edit({"vms:web:disks": [{"size": "1MiB"}]}, "vm add-disk web 1MiB"),
    Edit({"vms:web:notes": "mine"}, "vm set web --notes mine"),
    Edit(
        {"vms:web:adapters": [{"switch": "dmz", "mac_spoofing": True}]},
        "vm set-adapter web 1 --switch dmz --mac-spoofing on",
    ),
    Edit({"vms:cold:disks": [{"size": "2MiB"}]}, "vm remove-disk cold 1"),
    Edit({"vms:cold:node": "hv1"}, "group move cold --to hv1"),
    Edit({"vms:cold:compatible": True}, "vm set cold --compatible on"),
    Edit({"vms:solo:ha": False}, "vm remove-role solo"),
    Edit({"vms:solo:start": False}, "vm shut-down solo"),
    Edit(
        {"vms:books": None, "vms:shop": yaml.safe_load(BASE)["vms"]["books"]},
        "vm rename books shop",
    ),
    Edit(
        {"vms:new": {"memory": "8MiB", "node": "hv1", "volume": "Volume1", "fill": "zero"}},
        "vm create new --memory 8MiB --node hv1 --volume Volume1 --fill zero",
    ),
    Edit({"vhds:Volume1/base.vhd:size": "2MiB"}, "vhd resize Volume1/base.vhd 2MiB"),
    Edit({"san:luns:2:use": "disk"}, "csv remove Volume3"),
    Edit({"affinity_rules:apart": None}, "affinity delete apart"),
    Edit({"nodes:hv1:switch_types": {"lab": "Private"}}, "switch set hv1 lab --type private"),
    Edit({"nodes:hv3": None}, "node evict hv3 --yes"),
    Edit({"quorum": None}, "quorum set NodeMajority"),
]


class ClientWithoutLog(Client):
    """Some commands read the log for their report, and the simulation's API does not serve it."""

    def __init__(self, api):
        self._api = api

    async def _request(self, method, route, **options):
        route, _, query = route.partition("?")
        if route == "/log":
            return []
        if query:
            options["params"] = dict(parse_qsl(query))
        return await self._api._request(method, route, **options)


class SimulatedRunner(LiveRunner):
    """Leaves a parsed command to the simulation's event loop."""

    def run(self, call, command):
        self.start = lambda api: command(self.session(api, call))


class User:
    def __init__(self, provisioner):
        self.provisioner = provisioner
        self.api = ClientWithoutLog(provisioner.api)
        self.file = yaml.safe_load(BASE)
        self.applied = Applied(settings_of(parse_topology(BASE)))

    def edit(self, keys):
        for key, value in keys.items():
            *parents, last = key.split(":")
            section = self.file
            for parent in parents:
                section = section[int(parent) if parent.isdigit() else parent]
            if value is None:
                del section[last]
            else:
                section[last] = copy.deepcopy(value)

    async def run(self, words):
        runner = SimulatedRunner(out=Console(file=io.StringIO()))
        assert invoke(program, words, runner) == 0, words
        assert await runner.start(self.api) == 0, words
        if "evict" in words:
            await until("the evicted node was not fenced", self.is_fenced, 60)

    async def is_fenced(self):
        return not any(disk["to_be_fenced"] for disk in await self.api.get("/disks")) or None

    async def type(self, commands):
        for line in commands.split(";"):
            await self.run(shlex.split(line))

    async def up(self):
        """Return the advice."""
        topology = parse_topology(yaml.safe_dump(self.file, sort_keys=False))
        provisioner = replace(self.provisioner, topology=topology)
        await Applier(provisioner, self.applied, lambda _applied: None, "up").apply()
        return "\n".join(self.applied.problems)

    async def catch_up(self, edits):
        """Make the edits that `up` names by their commands."""
        for edit in edits:
            if await self.is_named(edit):
                await self.type(edit.commands)
        edits.clear()
        assert await self.up() == ""

    async def is_named(self, edit):
        await self.up()
        keys = [".".join(key.split(":")[:3]) for key in edit.keys]
        keys = tuple(key.replace("luns.2", "luns.spare") for key in keys)
        return any(problem.startswith(keys) for problem in self.applied.problems)


def outcome(work):
    """Return what the edits concern, once `work(user)` has run."""

    async def start_and_work(_cluster, provisioner):
        await provisioner.provision()
        await work(User(provisioner))

    facts = provisioned(BASE, start_and_work)
    keys = ("folder", "node", "home", "wish", "clustered", "notes", "switch", "compatible", "disks")
    return {
        "vms": {vm["name"]: {key: vm[key] for key in keys} for vm in facts["vms"]},
        "vhds": {vhd["path"]: vhd["size_bytes"] for vhd in facts["vhds"]},
        "nodes": [node["name"] for node in facts["nodes"]],
        "volumes": [volume["name"] for volume in facts["volumes"]],
        "rules": facts["affinity-rules"],
        "quorum": facts["quorum"]["mode"],
    }


@pytest.fixture(scope="module")
def by_commands():
    async def work(user):
        for edit in EDITS:
            await user.type(edit.commands)
            user.edit(edit.keys)
            assert await user.up() == ""

    return outcome(work)


def test_up_applies_each_edit_or_names_its_key_and_a_command_that_makes_it(by_commands):
    async def work(user):
        for edit in EDITS:
            user.edit(edit.keys)
            if advice := await user.up():
                assert await user.is_named(edit)
                named = re.findall(r"hvlab ([a-z-]+ [a-z-]+)", advice)
                assert any(command in edit.commands for command in named), advice
            await user.catch_up([edit])

    assert outcome(work) == by_commands


@pytest.mark.parametrize("seed", range(2))
def test_any_order_of_commands_and_edits_gives_the_same_cluster(by_commands, seed):
    rng = random.Random(seed)

    async def work(user):
        unrecorded = []
        unmade = []
        for edit in rng.sample(EDITS, len(EDITS)):
            if rng.random() < 0.5:
                await user.type(edit.commands)
                unrecorded.append(edit)
            else:
                user.edit(edit.keys)
                unmade.append(edit)
            if unrecorded and rng.random() < 0.5:
                user.edit(unrecorded.pop().keys)
            if rng.random() < 0.5:
                await user.catch_up(unmade)
        for edit in unrecorded:
            user.edit(edit.keys)
        await user.catch_up(unmade)

    assert outcome(work) == by_commands


def test_advice_for_a_smaller_disk_keeps_the_old_vm():
    async def work(user):
        user.edit({"vms:books:disk": "1MiB"})
        assert "hvlab vm rename" in await user.up()
        await user.type("vm rename books books-old")
        assert await user.up() == ""

    vms = outcome(work)["vms"]

    assert vms["books-old"]["disks"][0]["size_bytes"] == 3 * 2**20
    assert vms["books"]["disks"][0]["size_bytes"] == 2**20


def test_listing_a_vm_that_differs_can_be_undone():
    async def work(user):
        await user.type("vm create mine --memory 8MiB")
        user.edit({"vms:mine": {"memory": "8MiB", "fill": "zero"}})
        assert "vms.mine.fill" in await user.up()
        user.edit({"vms:mine": None})
        assert await user.up() == ""

    assert "mine" in outcome(work)["vms"]


def test_vm_with_another_guest_is_no_rename():
    before = {"a": {"memory": "1MiB"}, "b": {"memory": "1MiB", "disk": "1MiB"}}
    now = {"c": {"memory": "2MiB", "disk": "1MiB"}, "d": {"memory": "1MiB", "guest": "linux"}}

    assert find_renames(before, now) == {"c": "b"}
