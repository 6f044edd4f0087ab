"""An edited topology gives the cluster that a first start would, on a simulated cluster."""

import copy
from dataclasses import replace

import yaml
from hypothesis import example, given, settings
from hypothesis import strategies as st

from lab.common.polling import Poll
from lab.deploy.applied import Applied
from lab.deploy.applying import Applier
from lab.topology.changes import settings_of
from lab.topology.topology import parse_topology
from tests.support.provisioning import Interrupted, InterruptingClient, lasting, provisioned

BASE = """\
name: office
personality: 2022
properties: {AutoBalancerMode: 0}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}, csv: {subnet: 10.0.3.0/24}}
nodes: {hv1: {switches: [dmz]}, hv2: {switches: [dmz]}, hv3: {}}
san: {luns: [{name: data, size: 1GiB, use: volume}, {name: more, size: 1GiB}]}
vms:
  web: {memory: 64MiB, node: hv1, volume: Volume1}
  cold: {memory: 64MiB, node: hv2, volume: Volume1, start: false}
affinity_rules: {apart: {type: DifferentNode, groups: [web]}}
"""
REVERSIBLE = {
    "timing.threshold": 12,
    "timing.delay": "500ms",
    "properties.DrainOnShutdown": 0,
    "networks.lan.display_name": "Clients",
    "migration_networks.order": ["csv"],
    "nodes.hv2.migrations_max": 4,
    "nodes.hv3.weight": 0,
    "vms.web.notes": "front end",
    "vms.web.group.Priority": 3000,
    "vms.web.resource.PossibleOwners": ["hv1", "hv2"],
    "vms.cold.memory": "128MiB",
    "vms.cold.processor_count": 2,
    "vms.cold.checkpoint_type": "Disabled",
    "vms.cold.switch": "dmz",
    "affinity_rules.apart.groups": ["web", "cold"],
}
ADDITIONS = {
    "nodes.hv4": {"migrations_max": 3},
    "san.luns.1.use": "volume",
    "vhds": {"Volume1/base.vhd": {"size": "1MiB"}},
    "vms.new": {"memory": "8MiB", "node": "hv1", "volume": "Volume1", "disks": [{"size": "1MiB"}]},
    "group_sets": {"front": {"groups": ["web"], "providers": ["back"]}, "back": {}},
}
NOT_APPLICABLE = {"vms.web.processor_count": 2, "vms.web.fill": "zero", "vms.cold.generation": 2}
EDITS = REVERSIBLE | ADDITIONS | NOT_APPLICABLE


def edited(keys):
    data = yaml.safe_load(BASE)
    for key in sorted(keys):
        *parents, last = key.split(".")
        section = data
        for parent in parents:
            section = section[int(parent)] if parent.isdigit() else section.setdefault(parent, {})
        section[last] = EDITS[key]
    return yaml.safe_dump(data, sort_keys=False)


class Lab:
    """Keeps what a lab's folder would."""

    def __init__(self, provisioner, text):
        self.provisioner = provisioner
        self.api = provisioner.api
        self.first = parse_topology(text)
        self.stored = Applied(settings_of(self.first))

    async def start(self):
        await replace(self.provisioner, topology=self.first).provision()

    def save(self, applied):
        self.stored = copy.deepcopy(applied)

    async def up(self):
        """Return the keys that were not applied."""
        provisioner = replace(self.provisioner, api=self.api)
        applied = copy.deepcopy(self.stored)
        await Applier(provisioner, applied, self.save, "up").apply()
        return {problem.split()[0] for problem in applied.problems}


def changed(before, now, work):
    """Return the facts about a lab of `before`, once `work(lab)` has run with the file `now`."""

    async def start_and_work(_cluster, provisioner):
        lab = Lab(provisioner, before)
        await lab.start()
        await work(lab)

    return provisioned(now, start_and_work)


def started(keys):
    return provisioned(edited(keys), lambda _, provisioner: provisioner.provision())


@settings(max_examples=5, deadline=None)
@given(
    before=st.sets(st.sampled_from([*REVERSIBLE, *NOT_APPLICABLE])),
    now=st.sets(st.sampled_from(list(EDITS))),
)
@example(before=set(), now=set(EDITS))
@example(before={*REVERSIBLE, *NOT_APPLICABLE}, now=set())
def test_change_gives_the_cluster_of_a_first_start_or_is_named(before, now):
    named = set()

    async def up(lab):
        named.update(await lab.up())

    facts = changed(edited(before), edited(now), up)

    assert named == (before ^ now) & NOT_APPLICABLE.keys()
    assert lasting(facts) == lasting(started(now ^ named))


def test_interruption_after_each_request_changes_nothing():
    keys = {*REVERSIBLE, *ADDITIONS}
    interruptions = []

    async def up_until_done(lab):
        lab.api = InterruptingClient(lab.api)
        while lab.stored is not None:
            try:
                assert not await lab.up()
            except Interrupted as interruption:
                interruptions.append(interruption)

    facts = changed(BASE, edited(keys), up_until_done)

    assert len(interruptions) > len(keys)
    assert lasting(facts) == lasting(started(keys))


def test_what_commands_have_done_stays():
    async def work(lab):
        await lab.api.post("/vms/cold/rename", {"name": "kept"})
        await lab.api.patch("/vms/web", {"notes": "mine"})
        await lab.api.post("/vms", {"name": "new", "memory": "4MiB", "node": "hv1", "start": False})
        assert await lab.up() == {"vms.cold.generation", "vms.new.disks"}
        assert await lab.up() == {"vms.cold.generation", "vms.new.disks"}

    facts = changed(
        BASE, edited({"vms.cold.generation", "vms.new", "vms.web.group.Priority"}), work
    )

    vms = {vm["name"]: vm for vm in facts["vms"]}
    assert vms.keys() == {"web", "new", "kept"}
    assert vms["web"]["notes"] == "mine"
    assert not vms["new"]["disks"]


def test_advice_leads_to_the_topology():
    async def work(lab):
        assert await lab.up() == {"vms.cold.generation", "vms.web.processor_count", "vms.new"}
        assert "must be off" in str(lab.stored.problems)
        for name in ("web", "new"):
            await lab.api.post(f"/vms/{name}/stop")
        async for _ in Poll(10):
            if all(vm["state"] == "Offline" for vm in await lab.api.vms()):
                break
        for name in ("cold", "new"):
            await lab.api.post(f"/vms/{name}/rename", {"name": f"old-{name}"})
        assert not await lab.up()

    facts = changed(
        edited({"vms.new"}), edited({"vms.cold.generation", "vms.web.processor_count"}), work
    )

    vms = {vm["name"]: vm for vm in facts["vms"]}
    assert vms["cold"]["generation"] == 2
    assert vms["web"]["processor_count"] == 2
