"""The catalogue of faults: one standard name for each, used by every part of the lab.

The backends implement the faults under these names:

* live: `lab.faults.live`, for commands, the console and scripts;
* simulated: `tests.rigs.sim.faults` for seeds, `tests.rigs.sim.matrix.rows` for the
  matrix, `lab.verify.scenarios.simulated.runner` for scripts.

Not every fault has both backends. The synonyms of scripts are in
`lab.verify.scenarios.aliases`.
"""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class FaultType:
    """One entry of the catalogue."""

    name: str
    summary: str
    script: str = ""
    """The fault's syntax in scenario scripts; empty if scripts cannot inject the fault."""

    simulation_id: str = ""
    """The stable `fault` value in the JSON of the fault matrix; empty if not in the matrix."""

    @property
    def is_simulated(self) -> bool:
        return bool(self.script or self.simulation_id)


_FAULT_TYPES = (
    # Processes
    FaultType(
        "kill",
        "SIGKILL a node with its guests, a coordinator or the SAN.",
        script="kill PROGRAM",
        simulation_id="kill agent",
    ),
    FaultType(
        "pause",
        "SIGSTOP a node with its guests, a coordinator or the SAN.",
        script="pause PROGRAM",
        simulation_id="freeze node",
    ),
    FaultType(
        "pause-agent",
        "SIGSTOP a node's agent, but not its guests.",
        script="pause-agent PROGRAM",
        simulation_id="freeze agent",
    ),
    FaultType("starve-cpu", "Let a node's agent run only a fifth of the time."),
    FaultType(
        "kill-guest",
        "SIGKILL the process of a VM.",
        script="kill-guest VM",
        simulation_id="lose worker",
    ),
    FaultType(
        "kill-paused-agent", "SIGSTOP a node's agent, then SIGKILL it.", simulation_id="kill frozen"
    ),
    FaultType(
        "kill-paused-node",
        "SIGSTOP a node, then restart its agent while the old guests stay paused.",
        simulation_id="orphans sleep",
    ),
    FaultType(
        "wipe-state", "SIGKILL a node and delete its state folder.", simulation_id="lose state"
    ),
    FaultType("full-disk", "Make a node's writes to its state file fail."),
    # Inside Linux guests
    FaultType("pause-guest", "Freeze a Linux guest, while its clocks run on."),
    FaultType("shift-clock", "Step a Linux guest's wall clock forwards or backwards."),
    FaultType("kill-program", "SIGKILL the program of a container image, but not its guest."),
    # Coordinators and their store
    FaultType(
        "kill-coordinator",
        "SIGKILL the leading coordinator.",
        script="kill-coordinator",
        simulation_id="kill leader",
    ),
    FaultType(
        "pause-coordinator",
        "SIGSTOP the leading coordinator.",
        script="pause-coordinator",
        simulation_id="pause leader",
    ),
    FaultType(
        "takeover",
        "Let a second coordinator become the leader.",
        script="takeover coordinator",
        simulation_id="rival",
    ),
    FaultType(
        "pause-and-takeover",
        "SIGSTOP the leading coordinator while a second one takes over.",
        simulation_id="pause, rival",
    ),
    FaultType(
        "store-outage",
        "Drop all traffic between the leader and the store.",
        simulation_id="store outage",
    ),
    FaultType(
        "faulty-store", "Drop or delay some store requests and replies.", simulation_id="sly store"
    ),
    # Clocks
    FaultType(
        "clock",
        "Change the rate of a node's clock.",
        script="clock NODE RATE",
        simulation_id="turn clock",
    ),
    FaultType("fast-clock", "Run a node's clock 1 % fast.", script="fast-clock NODE"),
    FaultType("slow-clock", "Run a node's clock 1 % slow.", script="slow-clock NODE"),
    FaultType(
        "oscillating-clock",
        "Switch a node's clock between fast and slow twice a second.",
    ),
    FaultType(
        "step-wall-clock",
        "Set the coordinators' wall clocks back and restart the leader.",
        simulation_id="set wall clock",
    ),
    # Networks
    FaultType(
        "isolate",
        "Drop all packets to and from a host.",
        script="isolate NODE",
        simulation_id="cut off",
    ),
    FaultType(
        "drop-outbound",
        "Drop all packets that a node sends.",
        script="drop-outbound NODE",
        simulation_id="mute",
    ),
    FaultType(
        "drop-inbound",
        "Drop all packets sent to a node.",
        script="drop-inbound NODE",
        simulation_id="deafen",
    ),
    FaultType(
        "cut",
        "Drop all packets between two hosts.",
        script="cut HOST HOST",
        simulation_id="cut pair",
    ),
    FaultType(
        "partition", "Drop all packets between groups of hosts.", script="partition HOSTS HOSTS"
    ),
    FaultType("cut-network", "Drop all packets on one network.", script="cut-network NETWORK"),
    FaultType(
        "cut-coordinator",
        "Drop all packets between a node and the coordinators.",
        simulation_id="cut control",
    ),
    FaultType(
        "cut-to-target",
        "Drop packets from a migration's source to its target.",
        simulation_id="cut to target",
    ),
    FaultType(
        "cut-to-source",
        "Drop packets from a migration's target to its source.",
        simulation_id="cut to source",
    ),
    FaultType(
        "cut-migration-network",
        "Drop all packets between nodes on the migration network.",
        simulation_id="cut of pages",
    ),
    FaultType(
        "cut-heartbeat-network",
        "Drop all packets between nodes on the heartbeat network.",
        simulation_id="cut of heartbeats",
    ),
    FaultType("packet-loss", "Drop a fifth of a node's packets."),
    FaultType("faulty-network", "Drop, delay or duplicate some datagrams.", simulation_id="storm"),
    FaultType(
        "flap",
        "Repeatedly cut and restore links.",
        simulation_id="flap",
    ),
    FaultType("delay", "Add latency to links.", simulation_id="late"),
    FaultType("limit-bandwidth", "Reduce the bandwidth of links.", simulation_id="narrow"),
    FaultType("reset-connection", "Reset the connections of a migration.", simulation_id="reset"),
    # The witness
    FaultType(
        "witness-down",
        "Make the witness unreachable for all nodes.",
        script="witness-down",
        simulation_id="witness down",
    ),
    FaultType(
        "cut-witness",
        "Make the witness unreachable for one node.",
        script="cut-witness NODE",
        simulation_id="cut witness",
    ),
    FaultType(
        "faulty-witness",
        "Drop some replies of the witness and delay its writes.",
        simulation_id="sly witness",
    ),
    # Shared storage
    FaultType(
        "cut-san",
        "Reset a node's connections to the SAN and refuse new ones.",
        script="cut-san NODE",
        simulation_id="lose path",
    ),
    FaultType(
        "cut-san-path",
        "Reset and refuse a node's connections on one of its two paths to the SAN.",
        simulation_id="cut-san-path",
    ),
    FaultType(
        "stall-san-path",
        "Hold back the traffic on one of a node's two paths to the SAN, and deliver it late.",
        simulation_id="stall-san-path",
    ),
    FaultType("kill-san", "SIGKILL the SAN.", script="kill-san", simulation_id="crash san"),
    FaultType(
        "pause-san",
        "SIGSTOP the SAN.",
        script="pause-san",
        simulation_id="pause san",
    ),
    FaultType("slow-san", "Delay every SAN command.", simulation_id="slow disk"),
    FaultType(
        "storage-fails",
        "Make a node fail to open the disks of the next VM that it receives.",
        script="storage-fails NODE",
        simulation_id="storage fails",
    ),
    FaultType(
        "preempt-key", "Preempt a node's persistent reservation key.", simulation_id="steal key"
    ),
    FaultType(
        "pause-in-write",
        "SIGSTOP a node just before a write reaches the SAN.",
        simulation_id="freeze writing",
    ),
    FaultType("kill-owner", "SIGKILL the owner of a shared volume.", simulation_id="kill owner"),
    FaultType("pause-owner", "SIGSTOP the owner of a shared volume.", simulation_id="freeze owner"),
    FaultType(
        "pause-owner-in-write",
        "SIGSTOP a volume's owner just before a write reaches the SAN.",
        simulation_id="owner freezes writing",
    ),
    FaultType(
        "isolate-owner",
        "Drop all packets to and from a volume's owner.",
        simulation_id="owner cut off",
    ),
    FaultType(
        "cut-san-of-owner",
        "Cut a volume's owner off from the SAN.",
        simulation_id="owner loses path",
    ),
    # Calls, migrations, jobs and restarts
    FaultType("call-fails", "Fail a cmdlet call before it has any effect."),
    FaultType("reply-lost", "Let a cmdlet call take effect, and then fail it."),
    FaultType("migration-fails", "Break the connections of each live migration for good."),
    FaultType("migration-crawls", "Slow the first round of each live migration to 1 MB/s."),
    FaultType("job-fails", "Fail each export, new checkpoint and storage move before its commit."),
    FaultType("stays-down", "Keep each node that is restarted from booting."),
    # Operator actions and API clients
    FaultType(
        "add-node", "Add a spare node to the cluster.", script="add-node NODE", simulation_id="join"
    ),
    FaultType("evict", "Evict a node.", script="evict NODE", simulation_id="evict"),
    FaultType(
        "stop-node",
        "Stop a node's cluster service.",
        script="stop-node NODE",
        simulation_id="stop node",
    ),
    FaultType(
        "set-quorum",
        "Change the quorum mode.",
        script="set-quorum MODE",
        simulation_id="new quorum",
    ),
    FaultType(
        "set-weight",
        "Remove or restore a node's vote.",
        script="set-weight NODE NUMBER",
        simulation_id="new weight",
    ),
    FaultType("lengthen-leases", "Raise the heartbeat threshold.", simulation_id="turn clocks"),
    FaultType("cancel", "Cancel the newest migration.", script="cancel", simulation_id="cancel"),
    FaultType(
        "cancel-twice",
        "Cancel the newest migration from two clients at once.",
        simulation_id="cancel twice",
    ),
    FaultType("stop-vm", "Turn a VM off.", script="stop-vm VM", simulation_id="stop VM"),
    FaultType("migrate-back", "Request a migration back to the source.", simulation_id="send back"),
    FaultType("drain-source", "Drain the source of a migration.", simulation_id="drain source"),
    FaultType("drain-target", "Drain the target of a migration.", simulation_id="drain target"),
    FaultType("stalled-readers", "Open 20 event streams and read none of them."),
)

CATALOG = {fault.name: fault for fault in _FAULT_TYPES}
