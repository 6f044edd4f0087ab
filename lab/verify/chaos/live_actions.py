"""The faults and operations from which chaos on the guide's cluster chooses.

Each is a template in scenario syntax. An upper-case word is a placeholder, which has one value
throughout a template, and `a|b` in parentheses is a choice.
"""

import enum
from dataclasses import dataclass

from lab.verify.scenarios.judged.live_runs import SPARE_WITNESS


class Need(enum.Enum):
    """What a lab must have for an action."""

    WITNESS_DISK = enum.auto()
    WITNESS_SHARE = enum.auto()
    STANDBY = enum.auto()
    POWERSHELL = enum.auto()
    POST_COPY = enum.auto()
    THREE_NODES = enum.auto()
    SMALL_GUESTS = enum.auto()
    """Linux guests have too much memory for slow links, and for checkpoints that pile up."""


@dataclass(frozen=True, slots=True)
class LiveAction:
    template: str
    weight: int = 1
    need: Need | None = None
    hits: str = ""
    """An operation that follows a fault, which would otherwise hit nothing."""

    lasts_s: float | None = None
    """The length of a fault, if it is not random."""


MIGRATE = "run migrate VM --queue"
FILL_LINK = "run migrate vm5 --queue"
"""At the lowest rate, this takes longer than a lease."""

POST_COPY = f"{MIGRATE} --policy post-copy:rounds=(0|1)"
AT_POST_COPY_STEP = "at=(S9|S11|S12|S14|S14|S14)"

RESTART_NODE = "run power restart NODE"
BULK_WRITE = "run (group move vm5|checkpoint create vm5|vm save VM && vm start VM)"
AT_STEP = "at=(S4|S5|S8|S9|S10|S11|S12|S13)"

SLOWDOWNS = (
    LiveAction("limit-bandwidth NODE rate=(10|20|50)Mbit/s", need=Need.SMALL_GUESTS),
    LiveAction(
        "limit-bandwidth (san|owner:VOLUME) rate=(10|20)Mbit/s",
        need=Need.SMALL_GUESTS,
        hits=BULK_WRITE,
    ),
    LiveAction("delay (NODE|NODE|san) delay=(2|5|20)ms"),
    LiveAction("packet-loss NODE fraction=(0.1|1)%"),
    LiveAction("slow-san delay=(5|20)ms"),
    LiveAction("migration-crawls", need=Need.SMALL_GUESTS, hits=MIGRATE),
    LiveAction("fast-clock NODE"),
    LiveAction("slow-clock NODE"),
    LiveAction("oscillating-clock NODE"),
    LiveAction("stalled-readers"),
)
"""Faults under which every operation must complete, and no guest may stand."""

FAILURES = (
    LiveAction("kill NODE"),
    LiveAction("kill owner:VOLUME"),
    LiveAction(f"kill (source|target|leader|owner:VOLUME) {AT_STEP}", hits=MIGRATE),
    LiveAction("pause (NODE|owner:VOLUME)"),
    LiveAction(f"pause (source|target|leader) {AT_STEP}", hits=MIGRATE),
    LiveAction("pause-agent (NODE|owner:VOLUME)"),
    LiveAction("starve-cpu NODE"),
    LiveAction("kill-guest VM"),
    LiveAction("full-disk NODE", hits="run node weight PEER 0 && node weight PEER 1"),
    LiveAction("kill-coordinator"),
    LiveAction("pause-coordinator"),
    LiveAction("(kill|pause) leader", need=Need.STANDBY, lasts_s=22.0),
    LiveAction("isolate (NODE|owner:VOLUME|leader)"),
    LiveAction(f"isolate (source|target) {AT_STEP}", hits=MIGRATE),
    LiveAction("drop-outbound NODE"),
    LiveAction("drop-inbound NODE"),
    LiveAction("cut NODE peer=PEER"),
    LiveAction("cut NODE network=NETWORK"),
    LiveAction(f"cut (source|target) network=NETWORK {AT_STEP}", hits=MIGRATE),
    *(
        LiveAction(f"{fault} {AT_POST_COPY_STEP}", need=Need.POST_COPY, hits=POST_COPY)
        for fault in (
            "kill (source|target|leader)",
            "pause (source|target|leader)",
            "(isolate|drop-outbound) (source|target)",
            "cut (source|target) network=NETWORK",
        )
    ),
    LiveAction("partition minority"),
    LiveAction("cut-network NETWORK"),
    LiveAction("cut-network NETWORK node=NODE"),
    LiveAction("flap NODE network=NETWORK period=(1|4)s"),
    LiveAction("flap NODE period=(1|4)s"),
    LiveAction("packet-loss NODE network=NETWORK fraction=(5|20)%"),
    LiveAction("witness-down", need=Need.WITNESS_SHARE),
    LiveAction("cut-witness NODE", need=Need.WITNESS_DISK),
    LiveAction("cut-san (NODE|owner:VOLUME)"),
    LiveAction("kill-san"),
    LiveAction("pause-san"),
    LiveAction("slow-san"),
    LiveAction("storage-fails NODE", hits="run migrate VM --to NODE"),
    LiveAction(
        "call-fails at=Get-ClusterNode", need=Need.POWERSHELL, hits="cmdlet Get-ClusterNode"
    ),
    LiveAction(
        "reply-lost at=Start-ClusterGroup",
        need=Need.POWERSHELL,
        hits="cmdlet Start-ClusterGroup VM",
    ),
    LiveAction("migration-fails at=(S5|S8|S9)", hits=MIGRATE),
    LiveAction("job-fails", hits="run checkpoint create VM"),
    LiveAction("stays-down", hits=RESTART_NODE),
    LiveAction("cancel at=(S5|S8|S9|S10)", hits=MIGRATE),
    LiveAction("cancel-twice at=(S5|S8|S9|S10)", hits=MIGRATE),
)
"""All are equally likely, so that no known bug is favoured over an unknown one."""

LIVE_FAULT_ACTIONS = (*SLOWDOWNS, *FAILURES)

OPERATIONS = (
    LiveAction(MIGRATE, weight=6),
    LiveAction(POST_COPY, weight=4, need=Need.POST_COPY),
    LiveAction("run drain NODE && resume NODE"),
    LiveAction("run group move VM"),
    LiveAction("run vm save VM && vm start VM"),
    LiveAction("run vm stop VM && vm start VM"),
    LiveAction("run vm pause VM && vm resume VM"),
    LiveAction("run checkpoint create VM", need=Need.SMALL_GUESTS),
    LiveAction("run checkpoint create VM NEW && checkpoint apply VM NEW", need=Need.SMALL_GUESTS),
    LiveAction(
        "run checkpoint create VM NEW && checkpoint export VM NEW {lab}/NEW", need=Need.SMALL_GUESTS
    ),
    LiveAction("run checkpoint delete VM --all"),
    LiveAction("run vm move-storage VM --to OTHER_VOLUME"),
    LiveAction("run vm save VM && vm export VM {lab}/NEW && vm start VM"),
    LiveAction(
        "run vhd create VOLUME/NEW.vhd 8MiB && vhd resize VOLUME/NEW.vhd 16MiB"
        " && vhd convert VOLUME/NEW.vhd VOLUME/NEW.vhdx --dynamic && vhd compact VOLUME/NEW.vhdx"
        " && vhd delete VOLUME/NEW.vhd && vhd delete VOLUME/NEW.vhdx"
    ),
    LiveAction(
        "run vhd create VOLUME/NEW.vhd 8MiB --dynamic"
        " && vhd create VOLUME/NEW-child.vhd --parent VOLUME/NEW.vhd"
        " && vhd merge VOLUME/NEW-child.vhd && vhd copy VOLUME/NEW.vhd Volume1/NEW-copy.vhd"
        " && vhd move Volume1/NEW-copy.vhd Volume2/NEW-copy.vhd"
    ),
    LiveAction("run csv move VOLUME"),
    LiveAction("run csv redirect VOLUME on"),
    LiveAction("run csv check VOLUME"),
    LiveAction("run node weight NODE 0 && node weight NODE 1", need=Need.THREE_NODES),
    LiveAction("run quorum set NodeMajority && quorum set QUORUM"),
    LiveAction(
        f"run quorum set NodeAndFileShareMajority --witness {{lab}}/witness/{SPARE_WITNESS}"
        " && quorum set QUORUM"
    ),
)
"""Operations that disturb at most the VM that they name."""

SHUTDOWNS = (
    LiveAction("run node stop NODE && node start NODE"),
    LiveAction(RESTART_NODE),
    LiveAction("run drain NODE && node evict NODE --yes", need=Need.THREE_NODES),
    LiveAction("run cluster stop && cluster start"),
    LiveAction("run csv maintenance VOLUME on && csv maintenance VOLUME off"),
)
"""Operations that take a node, a volume or the cluster out of service."""

VMS = {
    "vm1": "--memory 4MiB --volume Volume1 --disk 4MiB --workload ledger:rate=10/s",
    "vm2": (
        "--memory 4MiB --volume Volume1 --disk 8MiB --dynamic-disks"
        " --workload ledger:rate=40KiB/s,entry=4096"
    ),
    "vm3": "--memory 4MiB --volume Volume2 --disk 4MiB --workload database:rate=20KiB/s,set=256KiB",
    "vm4": (
        "--memory 6MiB --volume Volume2 --disk 1MiB --switch external"
        " --workload service+wave:rate=20KB/s+ledger:rate=5/s"
    ),
    "vm5": "--memory 24MiB --volume Volume1 --workload wave:rate=100KB/s",
}
"""The options of each VM. Together they write a tenth of what the slowest link carries."""

LINUX = "--guest linux --memory 128MiB"
LINUX_VMS = {
    "vm1": f"{LINUX} --volume Volume1 --disk 64MiB --append hvlab_ledger=1",
    "vm2": f"{LINUX} --volume Volume2",
}
