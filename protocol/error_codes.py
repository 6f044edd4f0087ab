"""The API's error codes. Each refusal has one of these, and a message for people."""

import enum
from collections.abc import Mapping
from typing import Self

from protocol.names import NodeState
from protocol.windows.errors import Win32


class Cause(enum.Enum):
    """Whether waiting helps against the cause of a refusal."""

    TEMPORARY = enum.auto()
    """The cluster is doing something that ends by itself. Queued migrations and drains wait."""

    LASTING = enum.auto()
    """It may last until somebody changes the request or the cluster, or repairs a fault."""


TEMPORARY = Cause.TEMPORARY
LASTING = Cause.LASTING


@enum.unique
class ErrorCode(enum.StrEnum):
    """A code, its HTTP status, its kind of cause, and the error that Windows gives, if known.

    Codes and their statuses are public: add to them, and change none. `local-disk`,
    `no-other-node` and `no-storage` appear only in the findings of `hvlab whatif`.

    Give a code a docstring if its name does not say enough. `make docs` copies it to
    docs/reference/api.md, to which its links are relative.
    """

    status: int
    clears_by_itself: bool
    win32: Win32 | None

    def __new__(cls, code: str, status: int, cause: Cause, win32: Win32 | None = None) -> Self:
        assert isinstance(cause, Cause), f"{code} must be declared TEMPORARY or LASTING"
        member = str.__new__(cls, code)
        member._value_ = code
        member.status = status
        member.clears_by_itself = cause is TEMPORARY
        member.win32 = win32
        return member

    AFFINITY_CONFLICT = "affinity-conflict", 409, LASTING, Win32.CLUSTER_AFFINITY_CONFLICT
    """[Enforced anti-affinity or an affinity rule](failover.md#placement-rules) forbids the node,
    or all that could take the VM.
    """

    ALREADY_CLUSTERED = "already-clustered", 409, LASTING
    AMBIGUOUS_CHECKPOINT = "ambiguous-checkpoint", 409, LASTING
    AS_IT_WAS = "as-it-was", 409, LASTING
    """Redirected access or maintenance mode already has that value."""

    ATTEMPT_DECIDED = "attempt-decided", 409, LASTING
    ATTEMPT_ENDED = "attempt-ended", 409, LASTING
    BAD_ADAPTER = "bad-adapter", 422, LASTING
    BAD_ADDRESS = "bad-address", 422, LASTING, Win32.INVALID_PARAMETER
    """The cluster's address is in use, or on none of its networks."""

    BAD_BOOT_ORDER = "bad-boot-order", 422, LASTING
    """The boot order does not list the VM's devices."""

    BAD_CHECKPOINT = "bad-checkpoint", 409, LASTING
    BAD_CLUSTER = "bad-cluster", 422, LASTING
    BAD_DISK_IMAGE = "bad-disk-image", 422, LASTING
    BAD_DISK_SIZE = "bad-disk-size", 422, LASTING
    BAD_DRIVE = "bad-drive", 422, LASTING
    """There is no such slot, or a drive's setting is invalid."""

    BAD_GUEST = "bad-guest", 422, LASTING
    """The options of a Linux guest are invalid, or were given for a synthetic one."""

    BAD_ISO = "bad-iso", 422, LASTING
    BAD_MAC = "bad-mac", 422, LASTING
    BAD_MEMORY = "bad-memory", 422, LASTING
    BAD_METRIC = "bad-metric", 422, LASTING
    BAD_NAME = "bad-name", 422, LASTING, Win32.INVALID_PARAMETER
    BAD_NODES = "bad-nodes", 422, LASTING
    BAD_ORDER = "bad-order", 422, LASTING
    BAD_PARENT = "bad-parent", 422, LASTING
    """The disk cannot be that parent, or has none."""

    BAD_PATH = "bad-path", 422, LASTING
    BAD_RATE = "bad-rate", 422, LASTING
    BAD_REQUEST = "bad-request", 422, LASTING, Win32.INVALID_PARAMETER
    """A field is missing, unknown, or has the wrong type or format."""

    BAD_ROLE = "bad-role", 422, LASTING
    BAD_SETTING = "bad-setting", 422, LASTING, Win32.INVALID_PARAMETER
    BAD_SWITCH = "bad-switch", 422, LASTING
    BAD_TIMING = "bad-timing", 422, LASTING
    BAD_TRANSFER_OPTIONS = "bad-transfer-options", 422, LASTING
    """The migration options are invalid."""

    BAD_WEIGHT = "bad-weight", 422, LASTING
    BAD_WITNESS = "bad-witness", 422, LASTING
    """The mode takes no witness or another kind; the path is relative, on a shared volume, or in a
    node's own folder; or a member has tried the new witness, and cannot use it.
    """

    BAD_WORKLOAD = "bad-workload", 422, LASTING
    CANNOT_DISABLE = "cannot-disable", 409, LASTING, Win32.CLUSTER_SHARED_VOLUMES_IN_USE
    """Shared volumes cannot be disabled."""

    CANNOT_OWN = "cannot-own", 409, LASTING, Win32.NODE_CANT_HOST_RESOURCE
    CHAIN_TOO_DEEP = "chain-too-deep", 409, LASTING
    CHECKPOINTS_DISABLED = "checkpoints-disabled", 409, LASTING
    CIRCULAR_DEPENDENCY = "circular-dependency", 409, LASTING
    CLUSTER_BUSY = "cluster-busy", 409, TEMPORARY
    """The cluster cannot be removed during a migration or a validation."""

    CLUSTER_EXISTS = "cluster-exists", 409, LASTING, Win32.CLUSTER_CANT_CREATE_DUP_CLUSTER_NAME
    """The cluster already exists."""

    CLUSTER_STOPPED = "cluster-stopped", 503, LASTING, Win32.EPT_S_NOT_REGISTERED
    """An operator stopped the cluster. Start it."""

    CSV_DISABLED = "csv-disabled", 409, LASTING
    DATABASE_RETURNS = "database-returns", 409, TEMPORARY
    DEDICATED_DISK = "dedicated-disk", 409, LASTING
    """A VM on a dedicated disk needs its group, and keeps all its files there."""

    DEPENDENTS_UNKNOWN = "dependents-unknown", 409, LASTING
    """A volume, drive or header that [has not been read](storage.md#what-depends-on-a-file) may
    hold a child of the file.
    """

    DISK_AND_VOLUME = "disk-and-volume", 422, LASTING
    """`disk_resource` conflicts with another location for the VM's files."""

    DISK_BUSY = "disk-busy", 409, TEMPORARY, Win32.INVALID_STATE
    """The disk is changing state. A request first waits up to 30 s for its handover."""

    DISK_ELSEWHERE = "disk-elsewhere", 409, LASTING
    DISK_EXISTS = "disk-exists", 409, LASTING, Win32.OBJECT_ALREADY_EXISTS
    DISK_HAS_CHECKPOINTS = "disk-has-checkpoints", 409, LASTING
    DISK_IN_USE = "disk-in-use", 409, LASTING, Win32.BUSY
    """The disk belongs to another cluster."""

    DISK_IS_WITNESS = "disk-is-witness", 409, LASTING, Win32.INVALID_OPERATION_ON_QUORUM
    DISK_MISSING = "disk-missing", 409, LASTING
    """A virtual disk of the VM is not on its volume. Add the volume that has it, or remove the disk
    from the VM.
    """

    DISK_NOT_BLANK = "disk-not-blank", 409, LASTING, Win32.DISK_NOT_CSV_CAPABLE
    """The disk has content: use `force`."""

    DISK_NOT_REACHED = "disk-not-reached", 409, LASTING
    DISK_NOT_SHARED = "disk-not-shared", 409, LASTING
    """The disk is not visible to all nodes."""

    DISK_ONLY = "disk-only", 409, LASTING
    DISK_PENDING = "disk-pending", 409, TEMPORARY, Win32.INVALID_STATE
    DISK_TOO_SMALL = "disk-too-small", 409, LASTING, Win32.DISK_NOT_CSV_CAPABLE
    DISK_UNREAD = "disk-unread", 409, TEMPORARY
    DISK_WITHOUT_VOLUME = "disk-without-volume", 422, LASTING
    DISKS_REMAIN = "disks-remain", 409, LASTING
    """The cluster cannot be removed while it has disks."""

    EVICT_DELAY = "evict-delay", 409, TEMPORARY
    """The node was evicted too recently to rejoin."""

    FEATURE_MISSING = "feature-missing", 409, LASTING, Win32.CLUSTER_NOT_INSTALLED
    """The node's Failover Clustering feature is not installed."""

    FILE_EXISTS = "file-exists", 409, LASTING
    FILES_REMAIN = "files-remain", 409, TEMPORARY
    """The files of a deleted or moved VM are still being removed, so its name or the volume is not
    yet free. A request first waits up to 30 s for that, unless such files are on a volume that is
    out of service.
    """

    FIXED_DISK = "fixed-disk", 422, LASTING
    """A fixed disk cannot be compacted."""

    FIXED_SETTING = "fixed-setting", 409, LASTING
    FOREIGN_HOST = "foreign-host", 403, LASTING
    FOREIGN_ORIGIN = "foreign-origin", 403, LASTING
    FUNCTIONAL_LEVEL = "functional-level", 409, LASTING
    """The functional level cannot be raised until all nodes are upgraded and up, or a VM's version
    until the level is.
    """

    GROUP_IN_SET = "group-in-set", 409, LASTING
    """The group is in another group set."""

    GROUP_OFF = "group-off", 409, LASTING, Win32.INVALID_STATE
    GROUPS_REMAIN = "groups-remain", 409, LASTING, Win32.NONCORE_GROUPS_FOUND
    """The cluster cannot be removed while it has groups."""

    HAS_CHECKPOINTS = "has-checkpoints", 409, LASTING
    """The VM's checkpoints are not merged yet."""

    HOT_PLUG_FAILED = "hot-plug-failed", 409, LASTING
    """The node could not change the running VM, which is as before."""

    INTERNAL = "internal", 500, LASTING
    """A bug in hvlab. The coordinator's log has the details."""

    INVALID_TOKEN = "invalid-token", 401, LASTING, Win32.ACCESS_DENIED
    JOB_COMMITTED = "job-committed", 409, LASTING
    """It is too late to cancel the job."""

    LAST_CLUSTER_NETWORK = "last-cluster-network", 409, LASTING, Win32.CLUSTER_LAST_INTERNAL_NETWORK
    """The cluster would have no network left."""

    LAST_NODE = "last-node", 409, LASTING, Win32.CLUSTER_EVICT_INVALID_REQUEST
    """The last node cannot be evicted."""

    LOCAL_DISK = "local-disk", 409, LASTING
    LOCAL_STORAGE = "local-storage", 409, LASTING
    """A VM with local files cannot have a role, a highly available one cannot get a local disk, or
    the files are on another node.
    """

    LOCAL_WITH_VOLUME = "local-with-volume", 422, LASTING
    """`local` conflicts with another location for the VM's files."""

    METHOD_NOT_ALLOWED = "method-not-allowed", 405, LASTING
    MIGRATION_DISABLED = "migration-disabled", 409, LASTING
    """The source or the target has the setting `migration_enabled` off."""

    MIXED_RELEASES = "mixed-releases", 409, LASTING
    """A member takes only the next release of Windows."""

    NAME_EXISTS = "name-exists", 409, LASTING
    """Another resource or network has that name."""

    NO_ADAPTER = "no-adapter", 409, LASTING
    """The node's range of MAC addresses is used up."""

    NO_ADDRESS = "no-address", 409, LASTING
    """The guest serves clients, but the VM has no switch or no network can give it an address."""

    NO_ANSWER = "no-answer", 503, LASTING
    """The node did not respond."""

    NO_CLUSTER = "no-cluster", 409, LASTING, Win32.EPT_S_NOT_REGISTERED
    NO_CLUSTER_NETWORK = "no-cluster-network", 409, LASTING, Win32.NETWORK_NOT_AVAILABLE
    NO_DISK = "no-disk", 422, LASTING
    NO_FILES = "no-files", 409, LASTING
    NO_ISO = "no-iso", 409, LASTING
    """The node, or every other node, cannot open an ISO of the VM."""

    NO_LEADER = "no-leader", 503, LASTING, Win32.CLUSTER_NO_QUORUM
    """There is no leader at the moment."""

    NO_LINUX = "no-linux", 409, LASTING, Win32.NODE_CANT_HOST_RESOURCE
    """The node, or every candidate, cannot run [Linux
    guests](../how-to/run-linux-guests.md#what-a-node-needs). The message says what it lacks.
    """

    NO_MAC_ADDRESS = "no-mac-address", 409, LASTING
    """The VM runs, and its node has no address left for a new adapter."""

    NO_MAP_YET = "no-map-yet", 409, TEMPORARY
    NO_MEMORY = "no-memory", 409, LASTING, Win32.NO_SYSTEM_RESOURCES
    NO_MOVE = "no-move", 409, LASTING
    NO_NETWORK = "no-network", 409, LASTING
    """The VM is not clustered, and its node is on none of the target's own migration networks."""

    NO_NETWORK_LEFT = "no-network-left", 422, LASTING, Win32.NETWORK_NOT_AVAILABLE
    """Live migration would have no network left."""

    NO_NODES = "no-nodes", 409, LASTING
    """There are no nodes to validate."""

    NO_OTHER_NODE = "no-other-node", 409, LASTING
    NO_OTHER_OWNER = "no-other-owner", 409, LASTING, Win32.HOST_NODE_NOT_AVAILABLE
    """The cluster has no other node to move the VM to."""

    NO_PRODUCTION_CHECKPOINT = "no-production-checkpoint", 409, LASTING
    """The VM's checkpoint type is `ProductionOnly`, but its guest [cannot provide
    one](vms.md#with-or-without-memory).
    """

    NO_QUORUM = "no-quorum", 503, LASTING, Win32.CLUSTER_NO_QUORUM
    """The coordinator cannot make decisions. The message says what it needs."""

    NO_SHUTDOWN_SERVICE = "no-shutdown-service", 409, LASTING
    NO_SITES = "no-sites", 409, LASTING
    """A rule for fault domains needs a node with a site."""

    NO_SPACE = "no-space", 409, LASTING, Win32.DISK_FULL
    NO_STORAGE = "no-storage", 409, LASTING
    NO_SUCH_FEATURE = "no-such-feature", 409, LASTING
    """The node's edition lacks the feature."""

    NO_SWITCH = "no-switch", 409, LASTING, Win32.NODE_CANT_HOST_RESOURCE
    """The target, or every other node, lacks one of the VM's virtual switches."""

    NO_TARGET = "no-target", 422, LASTING
    """A migration with `storage` names no node."""

    NO_TESTS = "no-tests", 422, LASTING
    """The selection of validation tests is empty."""

    NO_TRANSFER = "no-transfer", 409, LASTING
    NO_VOLUME = "no-volume", 409, LASTING
    """No shared volume is online with enough space for the VM."""

    NODE_BUSY = "node-busy", 409, TEMPORARY, Win32.BUSY
    """The node is in a migration."""

    NODE_DOWN = "node-down", 409, LASTING, Win32.CLUSTER_NODE_DOWN
    NODE_EXISTS = "node-exists", 409, LASTING, Win32.CLUSTER_NODE_EXISTS
    NODE_IN_CLUSTER = "node-in-cluster", 409, LASTING, Win32.CLUSTER_NODE_ALREADY_MEMBER
    """The Failover Clustering feature cannot be removed from a member."""

    NODE_JOINING = "node-joining", 409, TEMPORARY, Win32.CLUSTER_JOIN_IN_PROGRESS
    NODE_ALIVE = "node-alive", 409, LASTING
    """Fencing cannot be skipped for a running member."""

    NODE_NOT_DRAINED = "node-not-drained", 409, LASTING
    """A member must be drained before it gets another release of Windows."""

    NODE_NOT_PAUSED = "node-not-paused", 409, LASTING, Win32.CLUSTER_NODE_NOT_PAUSED
    NODE_NOT_STOPPED = "node-not-stopped", 409, LASTING, Win32.CLUSTER_NODE_ALREADY_UP
    """The node is already started. The start of a dead node is `node-down`."""

    NODE_OWNS_GROUPS = "node-owns-groups", 409, LASTING, Win32.CANT_EVICT_ACTIVE_NODE
    """The node cannot be evicted while it owns groups."""

    NODE_PAUSED = "node-paused", 409, LASTING, Win32.CLUSTER_NODE_PAUSED
    NODE_QUARANTINED = "node-quarantined", 409, LASTING
    """The node is quarantined: use `clear-quarantine`."""

    NODE_STOPPED = "node-stopped", 409, LASTING, Win32.CLUSTER_NODE_ALREADY_DOWN
    """The node is already stopped."""

    NODE_TAKEN = "node-taken", 409, LASTING, Win32.CLUSTER_NODE_ALREADY_MEMBER
    """The node belongs to another cluster."""

    NODE_UNREACHABLE = "node-unreachable", 409, TEMPORARY, Win32.CLUSTER_NODE_UNREACHABLE
    """The node is not connected. One that is to be added, even with `force`, must also exchange
    heartbeats with every member.
    """

    NOT_AVAILABLE_STORAGE = (
        "not-available-storage",
        409,
        LASTING,
        Win32.RESOURCE_NOT_IN_AVAILABLE_STORAGE,
    )
    """The disk is in use."""

    NOT_CHECKED = "not-checked", 409, LASTING
    NOT_CLUSTERED = "not-clustered", 409, LASTING
    NOT_EMULATED = "not-emulated", 422, LASTING
    """hvlab [cannot apply](vm-settings.md) that value of a setting or property. Nothing was
    changed.
    """

    NOT_FOUND = "not-found", 404, LASTING
    NOT_HIGHLY_AVAILABLE = "not-highly-available", 409, LASTING, Win32.NODE_CANT_HOST_RESOURCE
    """The VM is not on shared storage, or is not clustered, so no other node can run it."""

    NOT_JSON = "not-json", 415, LASTING
    NOT_LEADER = "not-leader", 421, LASTING
    """Another coordinator is the leader."""

    NOT_METERED = "not-metered", 409, LASTING
    """The VM lacks the setting `resource_metering`."""

    NOT_PAUSED = "not-paused", 409, LASTING
    NOT_POSSIBLE_OWNER = "not-possible-owner", 409, LASTING, Win32.HOST_NODE_NOT_GROUP_OWNER
    NOT_RECORDED = "not-recorded", 409, LASTING
    NOT_RUNNING = "not-running", 409, LASTING
    """The validation has already ended."""

    NOT_SAMPLED = "not-sampled", 409, LASTING
    NOT_SAVED = "not-saved", 409, LASTING
    NOT_YET = "not-yet", 501, LASTING
    NOTHING_TO_FORCE = "nothing-to-force", 409, LASTING
    """No node needs fencing."""

    CONFIRMATION_MISSING = "confirmation-missing", 409, LASTING
    """Forcing quorum, or skipping fencing, needs a confirmation."""

    OTHER_PROCESSOR = "other-processor", 409, LASTING, Win32.NODE_CANT_HOST_RESOURCE
    """The target, or every other node, lacks CPU features that the VM uses, or KVM."""

    OTHER_RELEASE = "other-release", 409, LASTING
    """The request's `Hvlab-Release` header, which only hvlab's own clients send, names another
    release than the coordinator's.
    """

    OUT_OF_RANGE = "out-of-range", 422, LASTING, Win32.CLUSTER_PARAMETER_OUT_OF_BOUNDS
    """A property or setting cannot have that value. None of the request's values was applied."""

    PARTLY_DONE = "partly-done", 409, LASTING
    """A job failed after its commit. The message says what has changed."""

    PERSONALITY = "personality", 409, LASTING
    """The cluster's personality lacks the feature. The message names the first that has it."""

    POST_COPY_UNAVAILABLE = "post-copy-unavailable", 409, LASTING
    """The policy is `post-copy`, but the target, or every candidate, cannot do it. The message says
    what it lacks.
    """

    QUORUM_PRESENT = "quorum-present", 409, LASTING
    """Quorum cannot be forced, because the cluster has it."""

    QUORUM_RESOURCE = "quorum-resource", 409, LASTING, Win32.INVALID_OPERATION_ON_QUORUM
    """The witness cannot be taken offline."""

    QUORUM_WOULD_BE_LOST = "quorum-would-be-lost", 409, LASTING
    """Too few votes would be present after the change of mode or weight, the stop or the eviction
    (5954, 5939).
    """

    READ_ONLY = "read-only", 409, LASTING
    READ_ONLY_TOKEN = "read-only-token", 403, LASTING, Win32.ACCESS_DENIED
    """The read-only token allows only `GET` and `HEAD`."""

    RULE_EXISTS = "rule-exists", 409, LASTING
    SAME_NODE = "same-node", 409, LASTING
    SAME_VOLUME = "same-volume", 409, LASTING
    SET_IS_PROVIDER = "set-is-provider", 409, LASTING
    """A group set cannot be deleted while another depends on it."""

    SHUTDOWN_DISABLED = "shutdown-disabled", 409, LASTING
    SLOT_IN_USE = "slot-in-use", 409, LASTING
    """The slot or the controller has a drive."""

    SOURCE_UNREACHABLE = "source-unreachable", 409, TEMPORARY, Win32.CLUSTER_NODE_UNREACHABLE
    STOPPING = "stopping", 503, LASTING
    STORAGE_COPYING = "storage-copying", 409, TEMPORARY
    STORAGE_MOVE_FAILED = "storage-move-failed", 409, LASTING
    STORE_ACCESS_DENIED = "store-access-denied", 503, LASTING
    """etcd refuses the coordinator's certificate, password or rights, or the coordinator refuses
    etcd's certificate.
    """

    STORE_FAILED = "store-failed", 503, LASTING
    STORE_FULL = "store-full", 503, LASTING, Win32.DISK_FULL
    """The store has no space, and nothing was changed. The message names the remedy."""

    STORE_UNAVAILABLE = "store-unavailable", 503, LASTING
    """The coordinator has started but cannot read its store, so it knows nothing about the cluster.
    """

    SWITCH_DISCONNECTED = "switch-disconnected", 409, LASTING
    """A protected network of the VM has no link on the target."""

    SWITCH_EXISTS = "switch-exists", 409, LASTING
    SWITCH_IN_USE = "switch-in-use", 409, LASTING
    """A running VM uses the virtual switch."""

    TARGET_LEFT = "target-left", 409, LASTING
    TLS_REQUIRED = "tls-required", 400, LASTING
    """The API uses [TLS](../concepts/security.md#tls-and-etcd-users), but the request did not."""

    TOKEN_REQUIRED = "token-required", 401, LASTING, Win32.ACCESS_DENIED
    """The caller is not known to be the lab's owner, and sent no token."""

    TOO_LARGE = "too-large", 422, LASTING
    TOO_MANY_CHECKPOINTS = "too-many-checkpoints", 409, LASTING
    TOO_MANY_CLUSTERS = "too-many-clusters", 409, LASTING
    """A single coordinator leads at most 16 clusters. With several coordinators the limit is one.
    """

    TOO_MANY_DISKS = "too-many-disks", 409, LASTING
    """A Linux guest already has 64 disks."""

    TOO_MANY_PROCESSORS = "too-many-processors", 409, LASTING, Win32.NODE_CANT_HOST_RESOURCE
    """In a strict lab, the VM has more virtual processors than the node has logical ones."""

    TOO_MANY_SUBSCRIBERS = "too-many-subscribers", 503, LASTING
    UNKNOWN_ADAPTER = "unknown-adapter", 404, LASTING
    UNKNOWN_ATTEMPT = "unknown-attempt", 404, LASTING
    UNKNOWN_CHECKPOINT = "unknown-checkpoint", 404, LASTING
    UNKNOWN_CLUSTER = "unknown-cluster", 404, LASTING, Win32.RPC_S_SERVER_UNAVAILABLE
    UNKNOWN_CONTROLLER = "unknown-controller", 404, LASTING
    UNKNOWN_DISK = "unknown-disk", 404, LASTING, Win32.RESOURCE_NOT_FOUND
    UNKNOWN_DRIVE = "unknown-drive", 404, LASTING
    """The slot is empty."""

    UNKNOWN_GROUP = "unknown-group", 404, LASTING, Win32.GROUP_NOT_FOUND
    UNKNOWN_JOB = "unknown-job", 404, LASTING
    UNKNOWN_NETWORK = "unknown-network", 404, LASTING, Win32.CLUSTER_NETWORK_NOT_FOUND
    UNKNOWN_NODE = "unknown-node", 404, LASTING, Win32.CLUSTER_NODE_NOT_FOUND
    UNKNOWN_OUTCOME = "unknown-outcome", 504, LASTING
    """The operation may or may not have happened."""

    UNKNOWN_POLICY = "unknown-policy", 422, LASTING
    UNKNOWN_PROPERTY = "unknown-property", 404, LASTING
    UNKNOWN_RESOURCE = "unknown-resource", 404, LASTING, Win32.RESOURCE_NOT_FOUND
    UNKNOWN_RULE = "unknown-rule", 404, LASTING
    UNKNOWN_SET = "unknown-set", 404, LASTING
    UNKNOWN_TEST = "unknown-test", 422, LASTING
    UNKNOWN_VALIDATION = "unknown-validation", 404, LASTING
    UNKNOWN_VHD = "unknown-vhd", 404, LASTING
    UNKNOWN_VM = "unknown-vm", 404, LASTING, Win32.GROUP_NOT_FOUND
    UNKNOWN_VOLUME = "unknown-volume", 404, LASTING, Win32.RESOURCE_NOT_FOUND
    USE_CSV = "use-csv", 409, LASTING, Win32.CLUSTER_USE_SHARED_VOLUMES_API
    """Move the disk as a shared volume."""

    USE_GROUP = "use-group", 409, LASTING
    """Move the disk with its VM's group."""

    VALIDATION_FAILED = "validation-failed", 409, LASTING
    """The nodes' last validation failed, and `force` is not set."""

    VALIDATION_RUNS = "validation-runs", 409, TEMPORARY
    """A validation is running, and needs the disks to itself."""

    VHD_ATTACHED = "vhd-attached", 409, LASTING
    """A VM has the virtual disk."""

    VHD_BUSY = "vhd-busy", 409, TEMPORARY
    """A node is working on the file."""

    VHD_HAS_CHILDREN = "vhd-has-children", 409, LASTING
    """A differencing disk depends on the file."""

    VHD_JOB_FAILED = "vhd-job-failed", 409, LASTING
    VHD_MOUNTED = "vhd-mounted", 409, LASTING
    VHD_NOT_MOUNTED = "vhd-not-mounted", 409, LASTING
    VIEW_PENDING = "view-pending", 409, TEMPORARY
    """Another change of votes or members is not yet committed, also after a wait of 30 s."""

    VM_BUSY = "vm-busy", 409, TEMPORARY, Win32.CLUSTER_GROUP_BUSY
    """The VM is in a migration or a job."""

    VM_EXISTS = "vm-exists", 409, LASTING, Win32.OBJECT_ALREADY_EXISTS
    VM_MOVED = "vm-moved", 409, LASTING
    VM_OFF = "vm-off", 409, LASTING, Win32.INVALID_STATE
    VM_ON = "vm-on", 409, LASTING, Win32.INVALID_STATE
    """The change needs a VM that is off."""

    VM_PAUSED = "vm-paused", 409, LASTING
    VM_PENDING = "vm-pending", 409, TEMPORARY, Win32.INVALID_STATE
    VM_QUEUED = "vm-queued", 409, TEMPORARY, Win32.CLUSTER_GROUP_QUEUED
    """The VM is already queued for a migration."""

    VM_SAVED = "vm-saved", 409, LASTING, Win32.INVALID_STATE
    """The change needs a VM without a saved state."""

    VM_STORAGE_MOVING = "vm-storage-moving", 409, TEMPORARY, Win32.CLUSTER_GROUP_BUSY
    VM_VERSION = "vm-version", 409, LASTING, Win32.NODE_CANT_HOST_RESOURCE
    """The node lacks the VM's configuration version."""

    VOLUME_EXISTS = "volume-exists", 409, LASTING, Win32.OBJECT_ALREADY_EXISTS
    VOLUME_IN_USE = "volume-in-use", 409, LASTING, Win32.CLUSTER_SHARED_VOLUMES_IN_USE
    """VMs have files on the volume."""

    VOLUME_MOVING = "volume-moving", 409, TEMPORARY
    VOLUME_NOT_REACHED = "volume-not-reached", 409, LASTING
    """The node cannot reach the volume, also after a wait of up to 30 s for a disk that is changing
    its owner.
    """

    VOLUME_OFFLINE = "volume-offline", 409, LASTING, Win32.RESOURCE_NOT_ONLINE
    """No node serves the volume, or the target of a move cannot reach it. Retry when it is Online.
    """

    VOLUME_TOO_SMALL = "volume-too-small", 409, LASTING
    WITNESS_REMAINS = "witness-remains", 409, LASTING
    """The cluster cannot be removed while it has a witness."""

    WRONG_GENERATION = "wrong-generation", 422, LASTING
    """The VM's generation has no such disk or setting, or the personality has no generation 2,
    which `any_personality` allows.
    """


OTHER_STATUSES: Mapping[ErrorCode, int] = {
    ErrorCode.BAD_PARENT: 409,
    ErrorCode.DEDICATED_DISK: 422,
    ErrorCode.NO_ADDRESS: 422,
    ErrorCode.NO_CLUSTER: 404,
    ErrorCode.NO_SWITCH: 404,
    ErrorCode.NOT_SAMPLED: 503,
    ErrorCode.TOO_LARGE: 413,
    ErrorCode.UNKNOWN_ADAPTER: 409,
}
"""The codes that were released with a second status, which a refusal names as `other_status`."""

NODE_STATE_CODES: Mapping[NodeState, ErrorCode] = {
    NodeState.DOWN: ErrorCode.NODE_DOWN,
    NodeState.JOINING: ErrorCode.NODE_JOINING,
    NodeState.PAUSED: ErrorCode.NODE_PAUSED,
}
"""The codes for a node that would have to be Up."""

_BY_TEXT: Mapping[str, ErrorCode] = {code.value: code for code in ErrorCode}


def find_code(text: str) -> ErrorCode | None:
    """Return the code of a response or a stored row, or None if this release does not know it."""
    return _BY_TEXT.get(text)


def clears_by_itself(text: str) -> bool:
    """Return whether it helps to wait and repeat a request that was refused with this code."""
    code = find_code(text)
    return code is not None and code.clears_by_itself
