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
    ALREADY_CLUSTERED = "already-clustered", 409, LASTING
    AMBIGUOUS_CHECKPOINT = "ambiguous-checkpoint", 409, LASTING
    AS_IT_WAS = "as-it-was", 409, LASTING
    ATTEMPT_DECIDED = "attempt-decided", 409, LASTING
    ATTEMPT_ENDED = "attempt-ended", 409, LASTING
    BAD_ADAPTER = "bad-adapter", 422, LASTING
    BAD_ADDRESS = "bad-address", 422, LASTING, Win32.INVALID_PARAMETER
    BAD_BOOT_ORDER = "bad-boot-order", 422, LASTING
    BAD_CHECKPOINT = "bad-checkpoint", 409, LASTING
    BAD_CLUSTER = "bad-cluster", 422, LASTING
    BAD_DISK_IMAGE = "bad-disk-image", 422, LASTING
    BAD_DISK_SIZE = "bad-disk-size", 422, LASTING
    BAD_DRIVE = "bad-drive", 422, LASTING
    BAD_GUEST = "bad-guest", 422, LASTING
    BAD_ISO = "bad-iso", 422, LASTING
    BAD_MAC = "bad-mac", 422, LASTING
    BAD_MEMORY = "bad-memory", 422, LASTING
    BAD_METRIC = "bad-metric", 422, LASTING
    BAD_NAME = "bad-name", 422, LASTING, Win32.INVALID_PARAMETER
    BAD_NODES = "bad-nodes", 422, LASTING
    BAD_ORDER = "bad-order", 422, LASTING
    BAD_PARENT = "bad-parent", 422, LASTING
    BAD_PATH = "bad-path", 422, LASTING
    BAD_RATE = "bad-rate", 422, LASTING
    BAD_REQUEST = "bad-request", 422, LASTING, Win32.INVALID_PARAMETER
    BAD_ROLE = "bad-role", 422, LASTING
    BAD_SETTING = "bad-setting", 422, LASTING, Win32.INVALID_PARAMETER
    BAD_SWITCH = "bad-switch", 422, LASTING
    BAD_TIMING = "bad-timing", 422, LASTING
    BAD_TRAVEL = "bad-travel", 422, LASTING
    BAD_WEIGHT = "bad-weight", 422, LASTING
    BAD_WITNESS = "bad-witness", 422, LASTING
    BAD_WORKLOAD = "bad-workload", 422, LASTING
    CANNOT_DISABLE = "cannot-disable", 409, LASTING, Win32.CLUSTER_SHARED_VOLUMES_IN_USE
    CANNOT_OWN = "cannot-own", 409, LASTING, Win32.NODE_CANT_HOST_RESOURCE
    CHAIN_TOO_DEEP = "chain-too-deep", 409, LASTING
    CHECKPOINTS_DISABLED = "checkpoints-disabled", 409, LASTING
    CIRCULAR_DEPENDENCY = "circular-dependency", 409, LASTING
    CLUSTER_BUSY = "cluster-busy", 409, TEMPORARY
    CLUSTER_EXISTS = "cluster-exists", 409, LASTING, Win32.CLUSTER_CANT_CREATE_DUP_CLUSTER_NAME
    CLUSTER_STOPPED = "cluster-stopped", 503, LASTING, Win32.EPT_S_NOT_REGISTERED
    CSV_DISABLED = "csv-disabled", 409, LASTING
    DATABASE_RETURNS = "database-returns", 409, TEMPORARY
    DEDICATED_DISK = "dedicated-disk", 409, LASTING
    DEPENDENTS_UNKNOWN = "dependents-unknown", 409, LASTING
    DISK_AND_VOLUME = "disk-and-volume", 422, LASTING
    DISK_BUSY = "disk-busy", 409, TEMPORARY, Win32.INVALID_STATE
    DISK_ELSEWHERE = "disk-elsewhere", 409, LASTING
    DISK_EXISTS = "disk-exists", 409, LASTING, Win32.OBJECT_ALREADY_EXISTS
    DISK_HAS_CHECKPOINTS = "disk-has-checkpoints", 409, LASTING
    DISK_IN_USE = "disk-in-use", 409, LASTING, Win32.BUSY
    DISK_IS_WITNESS = "disk-is-witness", 409, LASTING, Win32.INVALID_OPERATION_ON_QUORUM
    DISK_MISSING = "disk-missing", 409, LASTING
    DISK_NOT_BLANK = "disk-not-blank", 409, LASTING, Win32.DISK_NOT_CSV_CAPABLE
    DISK_NOT_REACHED = "disk-not-reached", 409, LASTING
    DISK_NOT_SHARED = "disk-not-shared", 409, LASTING
    DISK_ONLY = "disk-only", 409, LASTING
    DISK_PENDING = "disk-pending", 409, TEMPORARY, Win32.INVALID_STATE
    DISK_TOO_SMALL = "disk-too-small", 409, LASTING, Win32.DISK_NOT_CSV_CAPABLE
    DISK_UNREAD = "disk-unread", 409, TEMPORARY
    DISK_WITHOUT_VOLUME = "disk-without-volume", 422, LASTING
    DISKS_REMAIN = "disks-remain", 409, LASTING
    EVICT_DELAY = "evict-delay", 409, TEMPORARY
    FEATURE_MISSING = "feature-missing", 409, LASTING, Win32.CLUSTER_NOT_INSTALLED
    FILE_EXISTS = "file-exists", 409, LASTING
    FILES_REMAIN = "files-remain", 409, TEMPORARY
    FIXED_DISK = "fixed-disk", 422, LASTING
    FIXED_SETTING = "fixed-setting", 409, LASTING
    FOREIGN_HOST = "foreign-host", 403, LASTING
    FOREIGN_ORIGIN = "foreign-origin", 403, LASTING
    FUNCTIONAL_LEVEL = "functional-level", 409, LASTING
    GROUP_IN_SET = "group-in-set", 409, LASTING
    GROUP_OFF = "group-off", 409, LASTING, Win32.INVALID_STATE
    GROUPS_REMAIN = "groups-remain", 409, LASTING, Win32.NONCORE_GROUPS_FOUND
    HAS_CHECKPOINTS = "has-checkpoints", 409, LASTING
    HOT_PLUG_FAILED = "hot-plug-failed", 409, LASTING
    INTERNAL = "internal", 500, LASTING
    INVALID_TOKEN = "invalid-token", 401, LASTING, Win32.ACCESS_DENIED
    JOB_COMMITTED = "job-committed", 409, LASTING
    LAST_CLUSTER_NETWORK = "last-cluster-network", 409, LASTING, Win32.CLUSTER_LAST_INTERNAL_NETWORK
    LAST_NODE = "last-node", 409, LASTING, Win32.CLUSTER_EVICT_INVALID_REQUEST
    LOCAL_DISK = "local-disk", 409, LASTING
    LOCAL_STORAGE = "local-storage", 409, LASTING
    LOCAL_WITH_VOLUME = "local-with-volume", 422, LASTING
    METHOD_NOT_ALLOWED = "method-not-allowed", 405, LASTING
    MIGRATION_DISABLED = "migration-disabled", 409, LASTING
    MIXED_RELEASES = "mixed-releases", 409, LASTING
    NAME_EXISTS = "name-exists", 409, LASTING
    NO_ADAPTER = "no-adapter", 409, LASTING
    NO_ADDRESS = "no-address", 409, LASTING
    NO_ANSWER = "no-answer", 503, LASTING
    NO_CLUSTER = "no-cluster", 409, LASTING, Win32.EPT_S_NOT_REGISTERED
    NO_CLUSTER_NETWORK = "no-cluster-network", 409, LASTING, Win32.NETWORK_NOT_AVAILABLE
    NO_DISK = "no-disk", 422, LASTING
    NO_FILES = "no-files", 409, LASTING
    NO_ISO = "no-iso", 409, LASTING
    NO_LEADER = "no-leader", 503, LASTING, Win32.CLUSTER_NO_QUORUM
    NO_LINUX = "no-linux", 409, LASTING, Win32.NODE_CANT_HOST_RESOURCE
    NO_MAC_ADDRESS = "no-mac-address", 409, LASTING
    NO_MAP_YET = "no-map-yet", 409, TEMPORARY
    NO_MEMORY = "no-memory", 409, LASTING, Win32.NO_SYSTEM_RESOURCES
    NO_MOVE = "no-move", 409, LASTING
    NO_NETWORK = "no-network", 409, LASTING
    NO_NETWORK_LEFT = "no-network-left", 422, LASTING, Win32.NETWORK_NOT_AVAILABLE
    NO_NODES = "no-nodes", 409, LASTING
    NO_OTHER_NODE = "no-other-node", 409, LASTING
    NO_OTHER_OWNER = "no-other-owner", 409, LASTING, Win32.HOST_NODE_NOT_AVAILABLE
    NO_PRODUCTION_CHECKPOINT = "no-production-checkpoint", 409, LASTING
    NO_QUORUM = "no-quorum", 503, LASTING, Win32.CLUSTER_NO_QUORUM
    NO_SHUTDOWN_SERVICE = "no-shutdown-service", 409, LASTING
    NO_SITES = "no-sites", 409, LASTING
    NO_SPACE = "no-space", 409, LASTING, Win32.DISK_FULL
    NO_STORAGE = "no-storage", 409, LASTING
    NO_SUCH_FEATURE = "no-such-feature", 409, LASTING
    NO_SWITCH = "no-switch", 409, LASTING, Win32.NODE_CANT_HOST_RESOURCE
    NO_TARGET = "no-target", 422, LASTING
    NO_TESTS = "no-tests", 422, LASTING
    NO_TRANSFER = "no-transfer", 409, LASTING
    NO_VOLUME = "no-volume", 409, LASTING
    NODE_BUSY = "node-busy", 409, TEMPORARY, Win32.BUSY
    NODE_DOWN = "node-down", 409, LASTING, Win32.CLUSTER_NODE_DOWN
    NODE_EXISTS = "node-exists", 409, LASTING, Win32.CLUSTER_NODE_EXISTS
    NODE_IN_CLUSTER = "node-in-cluster", 409, LASTING, Win32.CLUSTER_NODE_ALREADY_MEMBER
    NODE_JOINING = "node-joining", 409, TEMPORARY, Win32.CLUSTER_JOIN_IN_PROGRESS
    NODE_LIVES = "node-lives", 409, LASTING
    NODE_NOT_DRAINED = "node-not-drained", 409, LASTING
    NODE_NOT_PAUSED = "node-not-paused", 409, LASTING, Win32.CLUSTER_NODE_NOT_PAUSED
    NODE_NOT_STOPPED = "node-not-stopped", 409, LASTING, Win32.CLUSTER_NODE_ALREADY_UP
    NODE_OWNS_GROUPS = "node-owns-groups", 409, LASTING, Win32.CANT_EVICT_ACTIVE_NODE
    NODE_PAUSED = "node-paused", 409, LASTING, Win32.CLUSTER_NODE_PAUSED
    NODE_QUARANTINED = "node-quarantined", 409, LASTING
    NODE_STOPPED = "node-stopped", 409, LASTING, Win32.CLUSTER_NODE_ALREADY_DOWN
    NODE_TAKEN = "node-taken", 409, LASTING, Win32.CLUSTER_NODE_ALREADY_MEMBER
    NODE_UNREACHABLE = "node-unreachable", 409, TEMPORARY, Win32.CLUSTER_NODE_UNREACHABLE
    NOT_AVAILABLE_STORAGE = (
        "not-available-storage",
        409,
        LASTING,
        Win32.RESOURCE_NOT_IN_AVAILABLE_STORAGE,
    )
    NOT_CHECKED = "not-checked", 409, LASTING
    NOT_CLUSTERED = "not-clustered", 409, LASTING
    NOT_EMULATED = "not-emulated", 422, LASTING
    NOT_FOUND = "not-found", 404, LASTING
    NOT_HIGHLY_AVAILABLE = "not-highly-available", 409, LASTING, Win32.NODE_CANT_HOST_RESOURCE
    NOT_JSON = "not-json", 415, LASTING
    NOT_LEADER = "not-leader", 421, LASTING
    NOT_METERED = "not-metered", 409, LASTING
    NOT_PAUSED = "not-paused", 409, LASTING
    NOT_POSSIBLE_OWNER = "not-possible-owner", 409, LASTING, Win32.HOST_NODE_NOT_GROUP_OWNER
    NOT_RECORDED = "not-recorded", 409, LASTING
    NOT_RUNNING = "not-running", 409, LASTING
    NOT_SAMPLED = "not-sampled", 409, LASTING
    NOT_SAVED = "not-saved", 409, LASTING
    NOT_YET = "not-yet", 501, LASTING
    NOTHING_TO_FORCE = "nothing-to-force", 409, LASTING
    OATH_MISSING = "oath-missing", 409, LASTING
    OTHER_PROCESSOR = "other-processor", 409, LASTING, Win32.NODE_CANT_HOST_RESOURCE
    OTHER_RELEASE = "other-release", 409, LASTING
    OUT_OF_RANGE = "out-of-range", 422, LASTING, Win32.CLUSTER_PARAMETER_OUT_OF_BOUNDS
    PARTLY_DONE = "partly-done", 409, LASTING
    PERSONALITY = "personality", 409, LASTING
    POST_COPY_UNAVAILABLE = "post-copy-unavailable", 409, LASTING
    QUORUM_PRESENT = "quorum-present", 409, LASTING
    QUORUM_RESOURCE = "quorum-resource", 409, LASTING, Win32.INVALID_OPERATION_ON_QUORUM
    QUORUM_WOULD_BE_LOST = "quorum-would-be-lost", 409, LASTING
    READ_ONLY = "read-only", 409, LASTING
    READ_ONLY_TOKEN = "read-only-token", 403, LASTING, Win32.ACCESS_DENIED
    RULE_EXISTS = "rule-exists", 409, LASTING
    SAME_NODE = "same-node", 409, LASTING
    SAME_VOLUME = "same-volume", 409, LASTING
    SET_IS_PROVIDER = "set-is-provider", 409, LASTING
    SHUTDOWN_DISABLED = "shutdown-disabled", 409, LASTING
    SLOT_IN_USE = "slot-in-use", 409, LASTING
    SOURCE_UNREACHABLE = "source-unreachable", 409, TEMPORARY, Win32.CLUSTER_NODE_UNREACHABLE
    STOPPING = "stopping", 503, LASTING
    STORAGE_COPYING = "storage-copying", 409, TEMPORARY
    STORAGE_MOVE_FAILED = "storage-move-failed", 409, LASTING
    STORE_ACCESS_DENIED = "store-access-denied", 503, LASTING
    STORE_FAILED = "store-failed", 503, LASTING
    STORE_FULL = "store-full", 503, LASTING, Win32.DISK_FULL
    STORE_UNAVAILABLE = "store-unavailable", 503, LASTING
    SWITCH_DISCONNECTED = "switch-disconnected", 409, LASTING
    SWITCH_EXISTS = "switch-exists", 409, LASTING
    SWITCH_IN_USE = "switch-in-use", 409, LASTING
    TARGET_LEFT = "target-left", 409, LASTING
    TLS_REQUIRED = "tls-required", 400, LASTING
    TOKEN_REQUIRED = "token-required", 401, LASTING, Win32.ACCESS_DENIED
    TOO_LARGE = "too-large", 422, LASTING
    TOO_MANY_CHECKPOINTS = "too-many-checkpoints", 409, LASTING
    TOO_MANY_CLUSTERS = "too-many-clusters", 409, LASTING
    TOO_MANY_DISKS = "too-many-disks", 409, LASTING
    TOO_MANY_PROCESSORS = "too-many-processors", 409, LASTING, Win32.NODE_CANT_HOST_RESOURCE
    TOO_MANY_SUBSCRIBERS = "too-many-subscribers", 503, LASTING
    UNKNOWN_ADAPTER = "unknown-adapter", 404, LASTING
    UNKNOWN_ATTEMPT = "unknown-attempt", 404, LASTING
    UNKNOWN_CHECKPOINT = "unknown-checkpoint", 404, LASTING
    UNKNOWN_CLUSTER = "unknown-cluster", 404, LASTING, Win32.RPC_S_SERVER_UNAVAILABLE
    UNKNOWN_CONTROLLER = "unknown-controller", 404, LASTING
    UNKNOWN_DISK = "unknown-disk", 404, LASTING, Win32.RESOURCE_NOT_FOUND
    UNKNOWN_DRIVE = "unknown-drive", 404, LASTING
    UNKNOWN_GROUP = "unknown-group", 404, LASTING, Win32.GROUP_NOT_FOUND
    UNKNOWN_JOB = "unknown-job", 404, LASTING
    UNKNOWN_NETWORK = "unknown-network", 404, LASTING, Win32.CLUSTER_NETWORK_NOT_FOUND
    UNKNOWN_NODE = "unknown-node", 404, LASTING, Win32.CLUSTER_NODE_NOT_FOUND
    UNKNOWN_OUTCOME = "unknown-outcome", 504, LASTING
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
    USE_GROUP = "use-group", 409, LASTING
    VALIDATION_FAILED = "validation-failed", 409, LASTING
    VALIDATION_RUNS = "validation-runs", 409, TEMPORARY
    VHD_ATTACHED = "vhd-attached", 409, LASTING
    VHD_BUSY = "vhd-busy", 409, TEMPORARY
    VHD_HAS_CHILDREN = "vhd-has-children", 409, LASTING
    VHD_JOB_FAILED = "vhd-job-failed", 409, LASTING
    VHD_MOUNTED = "vhd-mounted", 409, LASTING
    VHD_NOT_MOUNTED = "vhd-not-mounted", 409, LASTING
    VIEW_PENDING = "view-pending", 409, TEMPORARY
    VM_BUSY = "vm-busy", 409, TEMPORARY, Win32.CLUSTER_GROUP_BUSY
    VM_EXISTS = "vm-exists", 409, LASTING, Win32.OBJECT_ALREADY_EXISTS
    VM_MOVED = "vm-moved", 409, LASTING
    VM_OFF = "vm-off", 409, LASTING, Win32.INVALID_STATE
    VM_ON = "vm-on", 409, LASTING, Win32.INVALID_STATE
    VM_PAUSED = "vm-paused", 409, LASTING
    VM_PENDING = "vm-pending", 409, TEMPORARY, Win32.INVALID_STATE
    VM_QUEUED = "vm-queued", 409, TEMPORARY, Win32.CLUSTER_GROUP_QUEUED
    VM_SAVED = "vm-saved", 409, LASTING, Win32.INVALID_STATE
    VM_STORAGE_MOVING = "vm-storage-moving", 409, TEMPORARY, Win32.CLUSTER_GROUP_BUSY
    VM_VERSION = "vm-version", 409, LASTING, Win32.NODE_CANT_HOST_RESOURCE
    VOLUME_EXISTS = "volume-exists", 409, LASTING, Win32.OBJECT_ALREADY_EXISTS
    VOLUME_IN_USE = "volume-in-use", 409, LASTING, Win32.CLUSTER_SHARED_VOLUMES_IN_USE
    VOLUME_MOVING = "volume-moving", 409, TEMPORARY
    VOLUME_NOT_REACHED = "volume-not-reached", 409, LASTING
    VOLUME_OFFLINE = "volume-offline", 409, LASTING, Win32.RESOURCE_NOT_ONLINE
    VOLUME_TOO_SMALL = "volume-too-small", 409, LASTING
    WITNESS_REMAINS = "witness-remains", 409, LASTING
    WRONG_GENERATION = "wrong-generation", 422, LASTING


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
