"""Agent configuration, built once at startup and passed down."""

from dataclasses import dataclass

from agent.policies import BUILT_IN, PolicyRegistry
from protocol.installation import DEFAULT_INSTALLATION, Installation
from protocol.migration_options import DEFAULT_DOWNTIME_S
from protocol.names import PAGE_BYTES, QEMU_MACHINE, Endpoint, LinuxTracking, NodeName
from protocol.processors import DEFAULT_PROCESSOR, Processor


@dataclass(frozen=True, slots=True)
class Limits:
    """Round limits, downtime target and timeouts for migrations."""

    rounds_max: int = 10
    """Windows Server 2008 R2 copies at most ten rounds and then pauses the guest regardless."""

    blackout_max_s: float = DEFAULT_DOWNTIME_S
    """Downtime target: pre-copy ends once the remaining pages can be sent within it.

    A lower value means more copying, a higher one a longer pause.
    """

    switch_s: float = 0.012
    """The part of the downtime target that is not available for pages: pausing the guest and the
    round trips to target and coordinator. This is the 75th percentile between two nearby nodes.
    """

    switch_max_s: float = 30.0
    """How long a switchover may go without sending a page or ending a step. The source then aborts
    and resumes the guest. It must allow for a full verification of the largest VM.
    """

    drain_max_s: float = 5.0
    """How long the source waits for the next of the paused guest's disk requests to end (S8)."""

    listen_max_s: float = 60.0
    """How long a target that has reserved memory waits for the source to connect."""

    bound_rounds: int = 200
    """Hard limit on rounds, whatever the policy decides. The 2008r2 policy never reaches it."""

    bound_s: float = 3600.0
    """Hard limit on the total duration of all rounds after the first."""

    resume_grace_s: float = 10.0
    """How long the source tries to reconnect if the connection breaks before the pause; 0 aborts at
    once.
    """

    pull_grace_s: float = 30.0
    """How long the target of a post-copy waits for the next page before it gives the guest up."""

    def __post_init__(self) -> None:
        for name in ("rounds_max", "bound_rounds"):
            if getattr(self, name) < 1:
                raise ValueError(
                    f"{name} is {getattr(self, name)}; a migration needs at least one round."
                )
        for name in ("resume_grace_s", "switch_s"):
            if getattr(self, name) < 0:
                raise ValueError(f"{name} is {getattr(self, name)}; it must be 0 seconds or more.")
        for name in (
            *("blackout_max_s", "switch_max_s", "drain_max_s", "listen_max_s", "bound_s"),
            "pull_grace_s",
        ):
            if getattr(self, name) <= 0:
                raise ValueError(
                    f"{name} is {getattr(self, name)}; it must be more than 0 seconds."
                )


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentConfig:
    """This node's identity and resources. Cluster-wide timing arrives with `Welcome`."""

    node: NodeName
    endpoint: Endpoint
    """Where other nodes reach this node. Heartbeats use all of the endpoint's networks."""

    memory_bytes: int
    """Total memory available to this node's VMs."""

    tracker: str = "software"
    """Name of the dirty page tracking method, for reports."""

    limits: Limits = Limits()

    policies: PolicyRegistry = BUILT_IN
    """The policies available to migrations from this node."""

    prevents_quorum: bool = False
    """The node joins a running cluster, but its vote never helps to form one."""

    switches: tuple[str, ...] = ()
    """Names of the virtual switches."""

    certificate: bytes = b""
    """Identifies this node on encrypted connections."""

    processor: Processor = DEFAULT_PROCESSOR
    """The processor model offered to guests."""

    installation: Installation = DEFAULT_INSTALLATION
    """The initial installation. Once it has been changed, the node record takes precedence."""

    linux_problem: str | None = None
    """What the machine lacks to run Linux guests; empty if nothing, None if it was not probed."""

    linux_tracking: LinuxTracking = LinuxTracking.KERNEL
    machine_types: tuple[str, ...] = (QEMU_MACHINE,)

    has_local_storage: bool = False
    """Whether VMs can have files on the node's drive C:. A simulated node has no such drive."""

    def __post_init__(self) -> None:
        if not self.node:
            raise ValueError("An agent needs a node name.")
        if not self.endpoint.addresses:
            raise ValueError(f"Node {self.node} has no address on any network.")
        if self.memory_bytes < PAGE_BYTES:
            raise ValueError(
                f"Node {self.node} has {self.memory_bytes} bytes for VMs; it needs at least one "
                f"page ({PAGE_BYTES} bytes)."
            )
