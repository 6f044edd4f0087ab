"""Tours through the commands of `hvlab`. Each notes the JSON keys and codes that it sees."""

import json
import urllib.request

from prometheus_client.parser import text_string_to_metric_families

from tests.compatibility.surfaces import openapi_lines
from tests.support.needs import POST_COPY_IF_POSSIBLE

NETWORKS = """\
timing: {delay: 500ms, threshold: 10}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  csv: {subnet: 10.0.2.0/24, metric: 900}
"""
WITH_SAN = f"""\
name: san
{NETWORKS}\
  storage: {{subnet: 10.0.8.0/24, role: None}}
nodes:
  node1: {{memory: 1GiB}}
  node2: {{memory: 1GiB}}
quorum: {{witness: {{disk: quorum1}}}}
san:
  luns:
    - {{name: data1, size: 64MiB, use: volume}}
    - {{name: data2, size: 64MiB, use: volume}}
    - {{name: data3, size: 64MiB}}
    - {{name: quorum1, size: 16MiB}}
"""
WITHOUT_SAN = f"""\
name: plain
{NETWORKS}\
nodes:
  node1: {{memory: 1GiB, switches: [external]}}
  node2: {{memory: 1GiB, switches: [external]}}
  node3: {{memory: 1GiB, switches: [external]}}
quorum: {{witness: {{disk: quorum1}}}}
"""
WINDOWS_2022 = f"""\
name: ws2022
personality: 2022
properties: {{AutoBalancerMode: 0}}
{NETWORKS}\
nodes:
  node1: {{memory: 2GiB, switches: [external]}}
  node2: {{memory: 2GiB, switches: [external]}}
quorum: {{witness: {{cloud: contoso}}}}
san: {{networks: [csv], luns: [{{name: data1, size: 48MiB, use: volume}}]}}
"""
STRICT = f"""\
name: strict
personality: 2022
strict: true
{NETWORKS}\
nodes: {{node1: {{memory: 2GiB}}}}
san: {{networks: [csv], luns: [{{name: data1, size: 48MiB, use: volume}}]}}
"""
FAULTY = f"""\
name: faulty
{NETWORKS}\
nodes: {{node1: {{clock: 1.0}}, node2: , node3: , node4: }}
quorum: {{witness: {{share: quorum1}}}}
san: {{networks: [csv], luns: [{{name: data1, size: 16MiB, use: volume}}]}}
"""
ACTIVE_FAULTS = (
    "fast-clock node1",
    "limit-bandwidth node1 --network management --rate 100Mbit/s",
    "delay node2 --network management --delay 2ms",
    "slow-san --delay 1ms",
    "cut-san node2",
    "storage-fails node2",
    "starve-cpu node2",
    "witness-down",
    "partition node3",
    "pause node3",
    "kill node4",
)
"""Together they have each kind of effect that a fault list stores."""

DEGRADED_CLUSTER = {
    "Format": "hvlab-cluster",
    "Version": 1,
    "Name": "degraded",
    "ClusterFunctionalLevel": 11,
    "QuorumType": "Majority",
    "Witness": {"ResourceType": "File Share Witness", "State": "Failed"},
    "Nodes": [
        {"Name": name, "Id": number, "State": state, "Version": "10.0.20348"}
        | {"MemoryCapacity": 8 * 2**30}
        for number, (name, state) in enumerate(
            {"HV1": "Up", "HV2": "Up", "HV3": "Paused", "HV4": "Down"}.items(), start=1
        )
    ],
    "Networks": [
        {
            "Name": name,
            "Subnet": subnet,
            "Role": "ClusterAndClient",
            "Nodes": ["HV1", "HV2", "HV3", "HV4"],
            "FailedNodes": failed,
        }
        for name, subnet, failed in (("lan", "10.0.1.0/24", []), ("csv", "10.0.2.0/24", ["HV2"]))
    ],
    "Volumes": [{"Name": "Volume1", "Size": 2**30}],
    "VMs": [
        {"Name": name, "GroupName": name, "Node": node, "State": "Running", "Volume": "Volume1"}
        | {"MemoryStartup": 5 * 2**30}
        for name, node in (("sql", "HV1"), ("web", "HV2"))
    ],
    "Others": [{"Name": "files", "Type": "FileServer"}],
}
"""A collected cluster with every kind of `condition`, and too little memory for a failover."""

SMALL = "--memory 1MiB --fill zero"
LEDGER_GUEST = f"{SMALL} --workload ledger:rate=20/s"
LEDGER_ENTRIES_MIN = 60
HOSTS = """\
name: site
timing: {delay: 500ms, threshold: 10}
networks: {lan: {subnet: 10.0.1.0/24}}
nodes: {node1: {memory: 64MiB}}
san: {networks: [lan], luns: [{name: data1, size: 16MiB, use: volume}]}
hosts: {alpha: {addresses: [10.0.1.11], runs: [node1, coordinator, san]}}
"""
OBJECTS = """
foreach ($class in -split 'OperatingSystem ComputerSystem Processor Volume LogicalDisk Service') {
    "Win32_$class"; Get-CimInstance "Win32_$class"
}
foreach ($class in -split 'Cluster Node ResourceGroup Resource Network NetworkInterface
        ClusterSharedVolume DiskPartition') {
    "MSCluster_$class"; Get-CimInstance "MSCluster_$class" -Namespace root/MSCluster
}
foreach ($noun in -split 'Cluster ClusterNode ClusterGroup ClusterResource ClusterNetwork
        ClusterNetworkInterface ClusterSharedVolume ClusterQuorum VM VMHost') {
    "Get-$noun"; & "Get-$noun"
}
"""
"""Prints objects whose properties or JSON keys their types do not show, each kind after a label."""

SCENARIO = """\
with volumes 1 mode NodeAndDiskMajority nodes 2
1 vm a on node1
10 migrate a to node2
expect attempt 1 completed
"""


def get(url):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    return opener.open(url, timeout=60)


def up(cli, folder, topology, options=""):
    (folder / "topology.yaml").write_text(topology)
    return cli.run(f"up topology.yaml {options}")


def run_all(cli, lines):
    for line in lines.strip().splitlines():
        cli.run(line.strip())


def without_lab(cli, folder):
    """Commands that need no lab."""
    run_all(cli, "topology list\ntopology show san-two-nodes\ntopology processors\nfault --list")
    (folder / "scenario").write_text(SCENARIO)
    cli.run("play scenario --record played.jsonl")
    report = cli.run("check played.jsonl")
    cli.seen.update(f"invariant {invariant['id']}" for invariant in report["invariants"])
    (folder / "hosts.yaml").write_text(HOSTS)
    run_all(cli, "secret create secret\nhosts init hosts.yaml site")
    cli.note("doctor", cli.ask("doctor")[1])  # its exit code depends on the machine
    (folder / "bad.yaml").write_text("nodes: 7\n")
    for line in ("status", "status --nonsense", "up bad.yaml", "up two-nodes --fabric nonsense"):
        cli.fails(line)


def with_san(cli, folder):
    """Disks, volumes, exports and the HTTP API. Leaves the lab running."""
    lab = up(cli, folder, WITH_SAN)
    volumes = cli.until("csv show", lambda rows: [v["state"] for v in rows] == ["direct"] * 2)
    guest = "--disk 1MiB --workload ledger:rate=2/s"
    run_all(
        cli,
        f"""
        vm create saved1 {SMALL} --node node1 --volume Volume1 {guest}
        vm create off1 {SMALL} --node node1 --volume Volume2 {guest} --seed 7 --compatible
        vm create run1 {SMALL} --node node1 --volume Volume1 --workload uniform:rate=10KB/s
        vm move-storage off1 --to Volume1
        migrate saved1 --to node2 --verify full
        """,
    )
    for name in ("saved1", "off1"):
        cli.until(f"vm show {name}", lambda vm: vm["steps"] > 0 and vm["disk_io"])
    _http(cli, lab["api"])
    _objects(cli, folder)
    run_all(
        cli,
        f"""
        vm save saved1
        vm stop off1
        vm export saved1 {folder}/exports
        vm export off1 {folder}/exports
        vm delete off1
        vm import {folder}/exports/off1 --volume Volume1
        vm move-storage run1 --to Volume2
        vhd create Volume1/spare.vhd 1MiB
        vm add-disk off1 --path Volume1/spare.vhd
        vm remove-disk off1 2
        vhd list
        vhd delete Volume1/spare.vhd
        csv list
        disk list
        disk show '{volumes[0]["disk"]}'
        csv enable
        csv show Volume1
        csv check Volume1
        csv move Volume2
        csv redirect Volume2 on
        disk add
        """,
    )
    disks = cli.until("disk list", lambda rows: all(disk["state"] == "Online" for disk in rows))
    spare = next(disk for disk in disks if disk["role"] == "Available Storage")
    cli.run(f"disk owner '{spare['name']}' {'node1' if spare['owner'] == 'node2' else 'node2'}")
    run_all(cli, f"disk remove '{spare['name']}'\nquorum show\nstatus")
    for line in ("csv show nothing", "disk show nothing", "csv remove Volume1"):
        cli.fails(line)


def _objects(cli, folder):
    (folder / "objects.ps1").write_text(OBJECTS)
    code, answer = cli.ask("shell --node node1 -File objects.ps1")
    assert (code, answer["errors"]) == (0, [])
    for output in answer["output"]:
        if isinstance(output, str):
            label = output
        else:
            cli.note(label, output)


def _http(cli, api):
    with get(f"{api}/api/openapi.json") as response:
        cli.seen.update(f"openapi {line}" for line in openapi_lines(json.load(response)))
    with get(f"{api}/api/docs") as response:
        cli.seen.add(f"GET /api/docs: {response.status}")
    with get(f"{api}/api/v1/clusters/san/nodes") as response:
        cli.seen.add(f"GET /api/v1/clusters/NAME/nodes: {response.status}")
    with get(f"{api}/api/v1/events?after=0") as stream:
        _events(cli, stream, {"event", "state"})
    _metrics(cli, api)


def _events(cli, stream, kinds):
    """Read server-sent events until one of each of these kinds has arrived."""
    kind = None
    while kinds:
        line = stream.readline().decode()
        assert line, f"the stream ended without {kinds}"
        name, _, value = line.strip().partition(": ")
        if name == "event":
            kind = value
        elif name == "data" and kind in kinds:
            cli.seen.update(f"server-sent {kind}: .{key}" for key in json.loads(value))
            kinds = kinds - {kind}


def _metrics(cli, api):
    with get(f"{api}/metrics") as response:
        families = list(text_string_to_metric_families(response.read().decode()))
    for family in families:
        cli.seen.add(f"metric {family.name} is a {family.type}")
        for sample in family.samples:
            cli.seen.update(f"metric {sample.name} has label {label}" for label in sample.labels)


def without_san(cli, folder):
    """VMs, groups, nodes, networks and faults. Leaves the lab running, with a queued migration."""
    lab = up(cli, folder, WITHOUT_SAN, "--relay")
    _vms(cli)
    _networks_and_faults(cli)
    _nodes(cli)
    for kind in ("vm", "node", "group", "resource", "network"):
        cli.fails(f"{kind} show nothing")
    for line in ("cluster get Nothing", "cluster set SameSubnetDelay=1", "fault kill nothing"):
        cli.fails(line)
    for line in ("why 999", "migrate a --policy nothing", "up topology.yaml --strict"):
        cli.fails(line)
    _migration_in_progress(cli, lab["api"])
    run_all(cli, "events\ncluster backup backup.sqlite")


def _vms(cli):
    run_all(
        cli,
        f"""
        vm create a {SMALL} --node node1 --workload uniform:rate=1MB/s
        vm create gone {SMALL} --node node1 --off
        vm set gone --compatible on
        vm set gone --memory 2MiB --notes text
        vm rename gone other
        vm rename other gone
        vm remove-role gone
        vm make-ha gone
        group refresh gone
        vm start gone
        vm save gone
        vm discard-state gone
        vm delete gone
        vm create web --memory 16MiB --node node1 --workload service --switch external
        client web --seconds 0.2 --connections 1
        vm list
        estimate a --to node2 --window 200ms
        migrate a --to node2 --streams 2 --compress zstd --level 3 --checksum --verify full
        why a
        group set a PreferredOwners=node1,node2 AntiAffinityClassNames=db
        group move a --to node1
        group stop a
        group start a
        resource stop "Virtual Machine a"
        resource start "Virtual Machine a"
        migrations
        token
        list
        power show node1
        group list
        group show a
        resource list
        resource set "Virtual Machine a" RestartThreshold=3
        resource show "Virtual Machine a"
        cluster get SameSubnetDelay
        cluster show
        shell -Command Get-ClusterNode
        """,
    )
    moved = cli.run(f"migrate a --to node2 --policy {POST_COPY_IF_POSSIBLE}")
    cli.run(f"why {moved['attempt']}", "why ATTEMPT")
    cli.run("validate --list", "validate --list")
    cli.run("validate --include 'Validate IP Configuration'")
    cli.run("validate --history", "validate --history")
    cli.run("validate --history", "validate --history")


def _networks_and_faults(cli):
    run_all(
        cli,
        """
        network list
        network show csv
        network set csv --metric 800 --rate 500MB/s
        network order csv management
        fault slow node3 --delay 1ms --network csv
        fault packet-loss node3 --fraction 1% --network csv
        fault cut node3 --network csv
        fault heal node3
        fault pause node3
        fault unpause node3
        fault packet-loss node3 --fraction 1% --network csv
        fault drop-inbound node3
        fault drop-outbound node3
        fault isolate node3
        fault heal node3
        fault pause-agent node3
        fault unpause node3
        logs node1 --lines 1
        """,
    )


def _nodes(cli):
    """Drain two VMs, so that the output has a complete record of a migration.

    `drain` returns when the last VM has a new owner, which can be before that migration has
    reported its blackout. A node runs one migration at a time, so the first one has ended by then.
    """
    run_all(
        cli,
        f"""
        vm create b {SMALL} --node node2
        node list
        node show node1
        node rate node1 400MB/s
        node pause node3
        drain node2
        """,
    )
    cli.until("vm list", lambda vms: all(vm["attempt"] is None for vm in vms))
    run_all(
        cli,
        """
        resume node3
        node resume node2
        vm stop web
        node evict node3 --yes
        cluster list
        """,
    )


def _migration_in_progress(cli, api):
    """Start a migration that takes minutes, and queue a second one behind it."""
    cli.run("vm create slow --memory 128MiB --node node1")
    with get(f"{api}/api/v1/events") as stream:
        for vm, more in (("slow", {"rate": "1MB/s"}), ("a", {"priority": "low"})):
            body = json.dumps({"to": "node2", **more}).encode()
            headers = {"Content-Type": "application/json"}
            get(urllib.request.Request(f"{api}/api/v1/vms/{vm}/migrate", body, headers)).close()
        _events(cli, stream, {"progress"})
    cli.until("status", lambda _: _states(api) >= {"Transferring", "Queued", "Closed"})
    _metrics(cli, api)


def _states(api):
    with get(f"{api}/api/v1/attempts") as response:
        return {attempt["state"] for attempt in json.load(response)}


def analysis(cli, folder):
    """What-if, incidents and traces. They need no lab."""
    (folder / "pair.yaml").write_text(WINDOWS_2022 + "vms: {a: {memory: 1MiB, node: node1}}\n")
    (folder / "writes.csv").write_text("time_s,page\n0,1\n0.5,2\n0.5,3\n1,200\n")
    run_all(
        cli,
        """
        whatif pair.yaml --case fail-node1
        incident list
        incident show slow-failover
        trace import writes.csv trace.json --interval 500ms
        trace show trace.json
        """,
    )
    for line in ("trace show writes.csv", "topology import trace.json", "experiment pair.yaml"):
        cli.fails(line)


def windows_2022(cli, folder):
    """Virtual disks, devices, checkpoints, local storage and rules. Leaves the lab running."""
    up(cli, folder, WINDOWS_2022)
    cli.until("csv show Volume1", lambda volume: volume["state"] == "direct")
    _virtual_disks(cli)
    _devices(cli)
    _checkpoints(cli, folder)
    _placement_rules(cli)


def _virtual_disks(cli):
    run_all(
        cli,
        """
        vhd create Volume1/fixed.vhd 1MiB
        vhd resize Volume1/fixed.vhd 2MiB
        vhd convert Volume1/fixed.vhd Volume1/base.vhd --dynamic
        vhd create Volume1/child.vhd --parent Volume1/base.vhd
        vhd set-parent Volume1/child.vhd Volume1/base.vhd
        vhd show Volume1/child.vhd --check
        vhd merge Volume1/child.vhd
        vhd copy Volume1/base.vhd Volume1/copy.vhd
        vhd move Volume1/copy.vhd Volume1/spare.vhd
        vhd delete Volume1/fixed.vhd
        """,
    )


def _devices(cli):
    run_all(
        cli,
        f"""
        switch create node1 draft --type private
        switch rename node1 draft private
        switch set node1 private --notes Isolated
        switch create node2 private --type private
        switch remove node2 private
        switch mac-range node1 --minimum 00155D0A0100 --maximum 00155D0A01FF
        switch list
        node set node1 --numa-spanning off
        network rename csv 'Cluster only'
        disk rename 'Cluster Disk 1' Data
        vm create clone {LEDGER_GUEST} --parent Volume1/base.vhd --node node2 --version 9.0 --off
        vm upgrade clone
        vm set clone --tags prod --processor-count 2
        vm add-adapter clone --adapter-name backup --switch external --vlan-id 20
        vm set-adapter clone backup --vlan-id 30
        vm add-adapter clone --adapter-name spare
        vm remove-adapter clone spare
        vm add-dvd clone --slot IDE:1:1
        vm move-drive clone IDE:1:1 IDE:0:1
        vm remove-drive clone IDE:0:1
        resource rename 'Virtual Machine clone' 'Linked clone'
        group reset-failures clone
        vm start clone
        vm pause clone
        vm resume clone
        """,
    )


def wait_for_steps(cli, name, least=1):
    return cli.until(f"vm show {name}", lambda vm: vm["running"] and vm["steps"] >= least)


def _checkpoints(cli, folder):
    sparse = "--memory 16MiB --fill zero --workload ledger:rate=20/s"
    cli.run(f"vm create tree {sparse} --disk 4MiB --dynamic-disks --node node1")
    cli.run(f"vm create local {LEDGER_GUEST} --disk 1MiB --local --no-ha --node node2")
    cli.run("migrate local --to node1 --storage node1:/VMs", "migrate --storage")
    for name in ("tree", "local", "clone"):
        wait_for_steps(cli, name, LEDGER_ENTRIES_MIN)
    run_all(
        cli,
        f"""
        vm shut-down clone
        checkpoint create local first --memory
        vm stop local
        checkpoint create tree draft --memory
        checkpoint rename tree draft first
        checkpoint create tree second --no-memory
        checkpoint list tree
        checkpoint export tree first {folder}/checkpoint-export
        vm save tree
        vm export tree {folder}/exports
        """,
    )


def _placement_rules(cli):
    run_all(
        cli,
        """
        affinity create apart type=DifferentNode groups=tree
        affinity set apart add_groups=clone
        affinity list
        group-set create back groups=tree
        group-set create front groups=clone providers=back
        group-set set back startup_setting=Online startup_delay=1
        group-set list
        group set tree Priority=3000 PreferredOwners=node1 AntiAffinityClassNames=db
        """,
    )


def imported(cli, folder):
    """The import of a degraded cluster, and a what-if case that it fails. They need no lab."""
    (folder / "degraded.json").write_text(json.dumps(DEGRADED_CLUSTER))
    cli.run("topology import degraded.json --strict --output degraded.yaml")
    cli.finds("whatif degraded.yaml --case fail-HV1 --case drain-HV1")


def rehearsal(cli, folder):
    """One case with one finding: the script ignores that its call has failed."""
    (folder / "one.yaml").write_text(f"name: one\n{NETWORKS}nodes: {{node1: }}\n")
    (folder / "pause.ps1").write_text("Suspend-ClusterNode node1\nexit 0\n")
    case = "call-fails@Suspend-ClusterNode:1"
    report = cli.finds(f"rehearse pause.ps1 --topology one.yaml --case {case} --jobs 1")
    cli.seen.update(f"rehearse finds {finding['code']}" for finding in report["findings"])
    cli.seen.update(f"rehearse has case {case['name']}" for case in report["cases"])
    cli.seen.add(f"rehearse has verdict {report['verdict']}")


def strict(cli, folder):
    """Each kind of disk in a strict lab, and a script's calls and gaps. Leaves the lab running."""
    up(cli, folder, STRICT)
    cli.until("csv show Volume1", lambda volume: volume["state"] == "direct")
    run_all(
        cli,
        f"""
        vhd create Volume1/base.vhdx 4MiB --dynamic
        vhd compact Volume1/base.vhdx
        vm create fixed {LEDGER_GUEST} --disk 1MiB
        vm create dynamic {LEDGER_GUEST} --disk 4MiB --dynamic-disks
        vm create child {LEDGER_GUEST} --parent Volume1/base.vhdx
        """,
    )
    (folder / "gap.ps1").write_text("$null = Get-VM fixed\nEnable-VMReplication fixed\n")
    for options in ("--check", "-File"):
        code, answer = cli.ask(f"shell {options} gap.ps1")
        cli.note(f"shell {options}", answer)
        cli.seen.add(f"shell {options} with a gap: exits with {code}")
    cli.run("calls")
    for name in ("fixed", "dynamic", "child"):
        wait_for_steps(cli, name, LEDGER_ENTRIES_MIN)
    run_all(
        cli,
        """
        checkpoint create dynamic first --memory
        vm save dynamic
        vm stop fixed
        vm stop child
        """,
    )


def faults(cli, folder):
    """The list of faults. Leaves the lab running, with `ACTIVE_FAULTS`."""
    up(cli, folder, FAULTY, "--relay")
    cli.until("csv show Volume1", lambda volume: volume["state"] == "direct")
    cli.run(f"vm create books {LEDGER_GUEST} --disk 1MiB --node node1")
    wait_for_steps(cli, "books", LEDGER_ENTRIES_MIN)
    added = cli.run("fault add packet-loss node2 --fraction 1% --network management")
    cli.run(f"fault heal --id {added['id']}", "fault heal --id")
    cli.fails("fault heal --id 99")
    for fault in ACTIVE_FAULTS:
        cli.run(f"fault add {fault}")
    cli.run("fault list")


def finish_faults(cli):
    cli.run("fault heal --all", "fault heal --all")
    cli.run("down --yes")


def finish_windows_2022(cli):
    run_all(
        cli,
        """
        affinity delete apart
        group-set delete front
        checkpoint apply tree first
        checkpoint delete tree second
        """,
    )
    for line in ("checkpoint apply tree nothing", "affinity delete x", "group-set delete x"):
        cli.fails(line)
    cli.run("down --yes")


def finish_with_san(cli):
    run_all(cli, "quorum set NodeMajority\ncluster stop\ncluster start")
    cli.run("down --keep", "down --keep")
    cli.run("up --name san --winrm", "up --winrm")
    run_all(cli, "inventory\ndown --yes")


def finish_without_san(cli):
    run_all(cli, "cluster set SameSubnetThreshold=11\nfault kill node3\nfault restart node3")
    cli.run("down --yes")


TOURS = {
    "without-lab": (without_lab, lambda cli: None),
    "with-san": (with_san, finish_with_san),
    "without-san": (without_san, finish_without_san),
    "analysis": (analysis, lambda cli: None),
    "2022": (windows_2022, finish_windows_2022),
    "imported": (imported, lambda cli: None),
    "rehearsal": (rehearsal, lambda cli: None),
    "strict": (strict, lambda cli: cli.run("down --yes")),
    "faults": (faults, finish_faults),
}
"""Each tour with its last steps. The stored files were copied between the two."""
