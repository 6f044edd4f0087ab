"""The coordinator's startup configuration."""

import hashlib
import hmac
from dataclasses import dataclass

from protocol.links import NetworkLinks
from protocol.names import AttemptId, ClusterId, NetworkName, Term
from protocol.windows.personalities import Personality


@dataclass(frozen=True, slots=True)
class Network:
    """An IP subnet to which each node attaches one NIC.

    `role` is 0 (no cluster traffic), 1 (cluster traffic only) or 3 (cluster and client traffic).
    """

    name: NetworkName
    subnet: str
    role: int
    metric: int
    gateway: bool = False
    auto_metric: bool = False
    """Whether the cluster assigns the metric. If so, `metric` is only the initial value."""

    vms: str = ""
    """The subnet for VM addresses, if it differs from `subnet`."""

    linux_vms: str = ""
    """The subnet for the addresses of Linux VMs; empty if no VM switch serves this network."""

    rate_bytes_per_s: int = 0
    """The bandwidth of its links, which the nodes' adapters show; 0 if it is not limited."""

    links: NetworkLinks | None = None
    """None if hvlab does not shape its links: the topology sets nothing, or they are real."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CoordinatorConfig:
    """Immutable settings, built once at startup and passed down."""

    lab: str
    """Display name of the lab."""

    leader: str
    """This coordinator's name, as shown in status."""

    networks: tuple[Network, ...] = ()

    migration_order: tuple[NetworkName, ...] = ()
    """Live migration networks in order of preference. If empty, role and metric decide."""

    migration_exclude: tuple[NetworkName, ...] = ()
    """Networks that live migration must not use."""

    wall_offset_s: float = 0.0
    """Wall-clock time minus `now`. When the wall clock steps, the core takes a corrected copy."""

    boot_id: str = ""
    """Coordinators with the same id share the clock of `now`. Empty if none is known to."""

    secret: bytes = b"hvlab"
    """HMAC key for migration tokens. Must be chosen at random for each cluster."""

    personality: Personality = Personality.R2008
    """The personality of a new cluster whose request names none."""

    strict: bool = False
    """Whether the lab is strict, and so each cluster that is formed in it."""

    files_take_space: bool = True
    """False in the simulation, whose volumes never fill up. No room is reserved on them."""

    logical_processors: int = 0
    """How many logical processors a node has that states none. 0 sets no limit."""

    policy: str = "2008r2"
    """Migration policy that drains use to decide when pre-copy ends."""

    forecasts: bool = False
    """Whether each migration source samples its guest while the target reserves memory, so that the
    record has a prediction next to the measurements.
    """

    reserve_deadline_s: float = 120.0
    """Time that a target may take to reserve memory (S3) before the attempt is aborted."""

    local_offset_s: float = 0.0
    """The cluster's local time minus UTC, for settings given as hours of the day."""

    node_folders: tuple[str, ...] = ()
    """Node-local folders. A witness inside one would be lost together with that node."""

    drain_tries: int = 2
    """Maximum migration attempts per VM during a drain."""

    survives_plan_errors: bool = False
    """Whether a bug in a plan fails only that plan. Otherwise the exception leaves the core.

    The coordinator program sets it. Tests and the simulation do not, so that no bug goes unnoticed.
    """

    def __post_init__(self) -> None:
        names = [network.name for network in self.networks]
        if len(set(names)) != len(names):
            raise ValueError("two networks have the same name: network names must be unique")
        unknown = {*self.migration_order, *self.migration_exclude} - set(names)
        if unknown:
            raise ValueError(f"no such networks: {', '.join(sorted(unknown))}")
        if not self.secret:
            raise ValueError(
                "the secret is empty: migration tokens derived from it would be guessable"
            )

    def token(self, cluster: ClusterId, attempt: AttemptId) -> str:
        """Return the token with which a migration source authenticates to the target.

        Every leader derives the same token for an attempt.
        """
        payload = f"attempt {cluster} {attempt}".encode()
        return hmac.new(self.secret, payload, hashlib.sha256).hexdigest()

    def cluster_id(self, name: str, term: Term) -> ClusterId:
        """Derive a unique cluster id: terms are unique per store and secrets are unique per lab."""
        payload = f"cluster {name} {term}".encode()
        return ClusterId(hmac.new(self.secret, payload, hashlib.sha256).hexdigest()[:16])
