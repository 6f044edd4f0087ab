"""The table of live faults, which `hvlab fault`, the console and live scenarios share.

A new fault is a subclass of `Fault`, whose fields are its parameters, and a row of `LIVE_FAULTS`.
"""

import enum
from collections.abc import Callable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass
from functools import partial
from typing import Literal

from console.live.faults import TargetKind as Menu
from lab.common.errors import LabError
from lab.faults import api_clients, clocks, guests, impact, network, operations, programs, storage
from lab.faults.impact import Impact
from lab.faults.interface import Fault
from lab.process.home import LabRecord
from lab.topology.constants import CLOCK_RATES
from lab.topology.san import SAN


class TargetKind(enum.Enum):
    """The kind of target that a fault takes. The values appear in `hvlab fault --list --json`."""

    NODE = "a node"
    PROGRAM = "a node or coordinator"
    VM = "a VM"
    NETWORK = "a network"
    GROUPS = "groups of hosts"
    ALL = "everybody"


@dataclass(frozen=True, slots=True)
class MenuEntry:
    """How the console offers a fault."""

    label: str
    effect: str
    """A sentence, in which {} stands for the target."""

    shown_for: Sequence[Menu]
    command: str = ""
    """The equivalent arguments of `hvlab fault`, in which {} stands for the target."""

    undo: str = ""


@dataclass(frozen=True, slots=True)
class LiveFault:
    """How one fault of the catalogue is injected into a running lab, and what it may do there."""

    make: Callable[..., Fault]
    """Takes the lab, the victim and, by name, any other field of the fault's class."""

    target_kind: TargetKind
    needs: str = ""
    """What the lab must have."""

    _: KW_ONLY
    impact: Impact
    """The most that it may do. Its options and victims can narrow that."""

    is_gradual: bool = False
    """Whether it only slows the cluster, as long as its rate, delay or loss is mild."""

    is_confined: bool = False
    """Whether it hits only its node or VM, so that an experiment may use it beside other VMs."""

    stops_guests: Literal["", "at-once", "with-lease"] = ""
    """When the guests stop, if it silences a node so that they fail over."""

    hits: Literal["", "live-migration", "storage-move", "script"] = ""
    """What an experiment must run for the fault to have an effect."""

    role: str = ""
    """The target, if the fault's name implies one."""

    menu: MenuEntry | None = None
    works_in_compose: bool = True

    @property
    def needs_target(self) -> bool:
        """Without one, `cut-san` cuts the paths of all nodes."""
        return self.target_kind is not TargetKind.ALL and self.kind is not storage.CutSan

    @property
    def takes_roles(self) -> bool:
        return self.target_kind not in (TargetKind.VM, TargetKind.NETWORK)

    @property
    def defaults(self) -> Mapping[str, object]:
        """The parameters that this row sets for its class."""
        return self.make.keywords if isinstance(self.make, partial) else {}

    @property
    def kind(self) -> type[Fault]:
        kind = self.make.func if isinstance(self.make, partial) else self.make
        assert isinstance(kind, type)
        return kind


CLOCK, STORAGE, FOLDER = "nodes with a clock", "a san", "a witness in a folder"
RELAY = "a relay or network namespaces"
LINUX_VM = "a Linux VM"
"""The cluster does not notice these faults, so chaos runs and experiments have no use for them."""

PROGRAM_MENUS = (Menu.NODE, Menu.COORDINATOR, Menu.SAN)
LINK_MENUS = (Menu.NETWORK, Menu.INTERFACE)

LIVE_FAULTS: dict[str, LiveFault] = {
    "kill": LiveFault(
        programs.Kill,
        TargetKind.PROGRAM,
        impact=impact.LOSES_NODE,
        is_confined=True,
        stops_guests="at-once",
        menu=MenuEntry(
            label="Kill",
            effect="Kills {}, like a power failure.",
            shown_for=PROGRAM_MENUS,
            command="kill {}",
            undo="restart {}",
        ),
    ),
    "pause": LiveFault(
        programs.Pause,
        TargetKind.PROGRAM,
        impact=impact.LOSES_NODE,
        is_confined=True,
        stops_guests="at-once",
        menu=MenuEntry(
            label="Freeze",
            effect="Freezes {} without closing any connection.",
            shown_for=PROGRAM_MENUS,
            command="pause {}",
            undo="unpause {}",
        ),
    ),
    "pause-agent": LiveFault(
        partial(programs.Pause, agent_only=True),
        TargetKind.PROGRAM,
        impact=impact.LOSES_NODE,
        is_confined=True,
        stops_guests="with-lease",
        menu=MenuEntry(
            label="Freeze the agent only",
            effect="Freezes the agent of {}. Its guests pause themselves when the lease ends.",
            shown_for=[Menu.NODE],
            command="pause-agent {}",
            undo="unpause {}",
        ),
    ),
    "starve-cpu": LiveFault(
        programs.StarveCpu, TargetKind.NODE, impact=impact.PAUSES_NODE, is_confined=True
    ),
    "kill-guest": LiveFault(
        programs.KillGuest, TargetKind.VM, impact=impact.LOSES_VM, is_confined=True
    ),
    "pause-guest": LiveFault(
        guests.PauseGuest, TargetKind.VM, LINUX_VM, impact=impact.FREEZES_GUEST
    ),
    "shift-clock": LiveFault(guests.ShiftClock, TargetKind.VM, LINUX_VM, impact=impact.SLOWS),
    "kill-program": LiveFault(
        guests.KillProgram, TargetKind.VM, LINUX_VM, impact=impact.STOPS_SERVICE
    ),
    "full-disk": LiveFault(
        storage.FullDisk, TargetKind.NODE, impact=impact.LOSES_NODE, is_confined=True
    ),
    "kill-coordinator": LiveFault(
        programs.Kill, TargetKind.ALL, impact=impact.LOSES_COORDINATOR, role="leader"
    ),
    "pause-coordinator": LiveFault(
        partial(programs.Pause, agent_only=True),
        TargetKind.ALL,
        impact=impact.LOSES_COORDINATOR,
        role="leader",
    ),
    "fast-clock": LiveFault(
        clocks.SkewClock, TargetKind.NODE, CLOCK, impact=impact.SLOWS, is_confined=True
    ),
    "slow-clock": LiveFault(
        partial(clocks.SkewClock, rate=min(CLOCK_RATES)),
        TargetKind.NODE,
        CLOCK,
        impact=impact.SLOWS,
        is_confined=True,
    ),
    "oscillating-clock": LiveFault(
        clocks.OscillatingClock, TargetKind.NODE, CLOCK, impact=impact.SLOWS, is_confined=True
    ),
    "isolate": LiveFault(
        network.LinkFault,
        TargetKind.NODE,
        RELAY,
        impact=impact.CUTS_NODE_OFF,
        is_confined=True,
        stops_guests="with-lease",
        menu=MenuEntry(
            label="Isolate",
            effect="Drops all packets to and from {}.",
            shown_for=[Menu.NODE],
            command="cut {}",
            undo="heal {}",
        ),
    ),
    "drop-outbound": LiveFault(
        partial(network.LinkFault, direction="out"),
        TargetKind.NODE,
        RELAY,
        impact=impact.CUTS_NODE_OFF,
        menu=MenuEntry(
            label="Drop outbound packets",
            effect="Drops all packets that {} sends.",
            shown_for=[Menu.NODE],
            command="drop-outbound {}",
            undo="heal {}",
        ),
    ),
    "drop-inbound": LiveFault(
        partial(network.LinkFault, direction="in"),
        TargetKind.NODE,
        RELAY,
        impact=impact.CUTS_NODE_OFF,
        menu=MenuEntry(
            label="Drop inbound packets",
            effect="Drops all packets sent to {}.",
            shown_for=[Menu.NODE],
            command="drop-inbound {}",
            undo="heal {}",
        ),
    ),
    "cut": LiveFault(
        network.LinkFault,
        TargetKind.NODE,
        RELAY,
        impact=impact.CUTS_NODE_OFF,
        menu=MenuEntry(
            label="Cut",
            effect="Drops all packets of {}.",
            shown_for=LINK_MENUS,
            command="cut {}",
            undo="heal {}",
        ),
    ),
    "partition": LiveFault(
        network.Partition,
        TargetKind.GROUPS,
        RELAY,
        impact=impact.CUTS_NODE_OFF,
        menu=MenuEntry(
            label="Partition from the other nodes",
            effect="Drops all packets between {} and the other nodes.",
            shown_for=[Menu.NODE],
            command="partition {}",
            undo="heal {}",
        ),
    ),
    "cut-network": LiveFault(
        network.CutNetwork, TargetKind.NETWORK, RELAY, impact=impact.CUTS_NODE_OFF
    ),
    "flap": LiveFault(network.Flap, TargetKind.NODE, RELAY, impact=impact.LOSES_ANY),
    "packet-loss": LiveFault(
        partial(network.LinkFault, fraction=0.2),
        TargetKind.NODE,
        RELAY,
        impact=impact.LOSES_ANY,
        is_gradual=True,
        menu=MenuEntry(
            label="Lose 20 % of packets",
            effect="Drops a fifth of the packets of {}.",
            shown_for=LINK_MENUS,
            command="packet-loss {} --fraction 20%",
            undo="heal {}",
        ),
    ),
    "delay": LiveFault(
        partial(network.LinkFault, delay_s=0.05),
        TargetKind.NODE,
        RELAY,
        impact=impact.LOSES_ANY,
        is_gradual=True,
        menu=MenuEntry(
            label="Delay by 50 ms",
            effect="Delays the packets of {} by 50 ms.",
            shown_for=LINK_MENUS,
            command="slow {} --delay 50ms",
            undo="heal {}",
        ),
    ),
    "limit-bandwidth": LiveFault(
        partial(network.LinkFault, rate_bytes_per_s=100_000_000 // 8),
        TargetKind.NODE,
        RELAY,
        impact=impact.LOSES_ANY,
        is_gradual=True,
        menu=MenuEntry(
            label="Limit to 100 Mbit/s",
            effect="Limits the bandwidth of {} to 100 Mbit/s.",
            shown_for=LINK_MENUS,
            command="slow {} --rate 100Mbit/s",
            undo="heal {}",
        ),
    ),
    "witness-down": LiveFault(
        storage.WitnessDown,
        TargetKind.ALL,
        FOLDER,
        impact=impact.LOSES_WITNESS,
        menu=MenuEntry(
            label="Take offline",
            effect="Makes the witness unreachable for all nodes.",
            shown_for=[Menu.WITNESS],
            command="add witness-down",
        ),
    ),
    "cut-witness": LiveFault(
        storage.CutWitness, TargetKind.NODE, "a witness disk", impact=impact.LOSES_SAN_PATHS
    ),
    "cut-san": LiveFault(
        storage.CutSan,
        TargetKind.NODE,
        STORAGE,
        impact=impact.LOSES_SAN_PATHS,
        is_confined=True,
        menu=MenuEntry(
            label="Cut all paths",
            effect="Resets the connections of {}, and refuses new ones.",
            shown_for=[Menu.DISK_PATH],
            command="cut san --node {}",
            undo="heal san --node {}",
        ),
    ),
    "kill-san": LiveFault(
        programs.Kill, TargetKind.ALL, STORAGE, impact=impact.LOSES_SAN, role=SAN
    ),
    "pause-san": LiveFault(storage.PauseSan, TargetKind.ALL, STORAGE, impact=impact.LOSES_SAN),
    "slow-san": LiveFault(
        storage.SlowSan,
        TargetKind.ALL,
        STORAGE,
        impact=impact.LOSES_SAN,
        is_gradual=True,
        menu=MenuEntry(
            label="Delay by 200 ms",
            effect="Delays every command to the SAN by 200 ms.",
            shown_for=[Menu.SAN],
            command="slow san --delay 200ms",
            undo="slow san --delay 0",
        ),
    ),
    "storage-fails": LiveFault(
        storage.StorageFails, TargetKind.NODE, impact=impact.FAILS_OPERATIONS, hits="live-migration"
    ),
    "call-fails": LiveFault(
        operations.CallFault,
        TargetKind.ALL,
        impact=impact.FAILS_OPERATIONS,
        hits="script",
        works_in_compose=False,
    ),
    "reply-lost": LiveFault(
        partial(operations.CallFault, error="rpc-failed", takes_effect=True),
        TargetKind.ALL,
        impact=impact.FAILS_OPERATIONS,
        hits="script",
        works_in_compose=False,
    ),
    "migration-fails": LiveFault(
        operations.MigrationFails,
        TargetKind.ALL,
        impact=impact.FAILS_OPERATIONS,
        is_confined=True,
        hits="live-migration",
    ),
    "migration-crawls": LiveFault(
        operations.MigrationCrawls,
        TargetKind.ALL,
        impact=impact.SLOWS,
        is_confined=True,
        hits="live-migration",
    ),
    "job-fails": LiveFault(
        operations.JobFails,
        TargetKind.ALL,
        impact=impact.FAILS_OPERATIONS,
        is_confined=True,
        hits="storage-move",
    ),
    "stays-down": LiveFault(
        operations.StaysDown, TargetKind.ALL, impact=impact.DELAYS_OPERATIONS, hits="script"
    ),
    "cancel": LiveFault(
        api_clients.Cancel, TargetKind.ALL, "a migration", impact=impact.FAILS_OPERATIONS
    ),
    "cancel-twice": LiveFault(
        partial(api_clients.Cancel, clients=2),
        TargetKind.ALL,
        "a migration",
        impact=impact.FAILS_OPERATIONS,
    ),
    "stalled-readers": LiveFault(api_clients.StalledReaders, TargetKind.ALL, impact=impact.SLOWS),
}


def create_fault(lab: LabRecord, name: str, victim: str, **parameters: object) -> Fault:
    """Create the fault with this standard name.

    Raises LabError if it does not apply to `victim`.
    """
    fault = LIVE_FAULTS[name]
    # Coordinators and the SAN have links too.
    needs_node = fault.target_kind is TargetKind.NODE and fault.needs != RELAY
    means_all = not victim and not fault.needs_target
    if needs_node and not means_all and victim not in [node.name for node in lab.nodes]:
        raise LabError(
            f"{name} applies to nodes, and {victim} is not one: name a node, or a role that "
            "selects one"
        )
    return fault.make(lab, victim, **parameters)
