"""All wire messages, and the unions that say which may appear on which connection.

Start with orders.py (coordinator to agent), reports.py (agent to coordinator) and migration.py
(source to target). The other modules each cover one feature.

A message that carries authority inherits `Header`, and adds the epoch and attempt for VMs and
migrations. Receivers reject stale ones.
"""

# Every name imported here is exported. pyproject.toml tells mypy the same.
# ruff: noqa: F401

from protocol.messages.auth import AuthChallenge, AuthHello, AuthProof, AuthRefused
from protocol.messages.checkpoints import CheckpointJobEnded, DropCheckpoints, RunCheckpointJob
from protocol.messages.disk_io import DiskIoReported
from protocol.messages.disk_jobs import DiskJobEnded, RunDiskJob
from protocol.messages.forecasts import (
    Figure,
    Forecast,
    PathEstimate,
    ReadRecording,
    RecordWrites,
    SampleWrites,
    Savings,
    Spread,
    Window,
    WritesForecast,
    WritesRecorded,
)
from protocol.messages.heartbeats import Heartbeat, HeartbeatAnswer
from protocol.messages.installations import ChangeInstallation, InstallationChanged
from protocol.messages.isos import IsosProbed, ProbeIsos
from protocol.messages.live_changes import ReconfigureVm, VmReconfigured
from protocol.messages.memory_maps import MemoryMap, PageStates
from protocol.messages.migration import (
    Abandoned,
    DeviceState,
    OpenStorage,
    RoundEnded,
    RoundReceived,
    StateReceived,
    StopDecided,
    StorageOpened,
    StreamAccepted,
    StreamHello,
)
from protocol.messages.orders import (
    Arbitrate,
    Decided,
    DropState,
    Evicted,
    FailVm,
    HelloRejected,
    Migrate,
    Ping,
    ProposeView,
    ReadWitnessCopy,
    Reserve,
    RetireWitness,
    SaveVm,
    StartVm,
    StopVm,
    Welcome,
    WriteWitnessCopy,
)
from protocol.messages.postcopy import (
    DiscardReply,
    DiscardRequest,
    MissingPages,
    OutstandingPages,
    PageRequest,
    PagesComplete,
    PostcopyHello,
)
from protocol.messages.power import PauseVm, ShutDownVm
from protocol.messages.rejections import PeersRejected
from protocol.messages.reports import (
    AttemptAbandoned,
    AttemptReport,
    BlackoutPart,
    CachedImage,
    CommitRequest,
    Ended,
    Hello,
    Pong,
    PongDelta,
    Progress,
    Reserved,
    RoundRecord,
    RouteReport,
    RoutesReported,
    ViewAcked,
    VmNotSaved,
    VmReport,
    VmRestored,
    VmStarted,
    VmStopped,
    WitnessChanged,
    WitnessCopyPart,
    WitnessCopyWritten,
    WitnessRetired,
    WitnessStatus,
)
from protocol.messages.storage import (
    CheckVolume,
    DiskFenced,
    DiskFormatted,
    DiskLost,
    DiskOwned,
    DiskReleased,
    DiskReport,
    FenceDisk,
    FilesRemoved,
    FormatDisk,
    GrantDisk,
    OwnDisk,
    ReleaseDisk,
    RemoveFiles,
    RequestRefused,
    UseDisks,
    VolumeChecked,
    VolumeLocation,
    VolumeRemoved,
)
from protocol.messages.storage_moves import (
    MoveStorage,
    StorageDecided,
    StorageMirrored,
    StorageMoveEnded,
    StorageMoveFailed,
    StorageProgress,
)
from protocol.messages.transfers import (
    CancelTransfer,
    TransferEnded,
    TransferFiles,
    TransferProgress,
)
from protocol.messages.tunnel import (
    ClientOffset,
    Datagram,
    TunnelData,
    TunnelOpen,
    TunnelRenew,
    TunnelResumed,
)
from protocol.messages.validations import Echo, EchoAnswer, Measure, Measured
from protocol.messages.volume_listings import ListedFolder, ListedVhd, ListVolume, VolumeListed
from protocol.messages.volumes import (
    Attach,
    Attached,
    CloseFile,
    ConvertExtents,
    CreateFile,
    DeleteFile,
    Done,
    Failed,
    FileExtent,
    FileOpened,
    FileRead,
    FlushVolume,
    FolderEntry,
    FolderListed,
    GetExtents,
    GoDirect,
    GrowFile,
    ListFolder,
    OpenFile,
    ReadFile,
    Redirect,
    RenameFile,
    VolumeAnswer,
    VolumeMessage,
    VolumeRequest,
    WriteFile,
)
from protocol.messages.witness_probes import ProbeWitness, WitnessProbed

HeartbeatMessage = Heartbeat | HeartbeatAnswer
RecordingOrder = RecordWrites | ReadRecording
AgentQuery = RecordingOrder | ProbeIsos | ProbeWitness | SampleWrites | Measure | ChangeInstallation
AgentReply = (
    WritesRecorded
    | IsosProbed
    | WitnessProbed
    | WritesForecast
    | MemoryMap
    | Measured
    | InstallationChanged
)
StorageOrder = (
    UseDisks
    | GrantDisk
    | FenceDisk
    | OwnDisk
    | ReleaseDisk
    | FormatDisk
    | CheckVolume
    | ListVolume
    | RemoveFiles
    | VolumeLocation
    | VolumeRemoved
)
StorageReport = (
    DiskReport
    | DiskFenced
    | DiskOwned
    | DiskReleased
    | DiskLost
    | DiskFormatted
    | VolumeChecked
    | VolumeListed
    | FilesRemoved
    | DiskJobEnded
    | RequestRefused
)
MoveOrder = MoveStorage | StorageDecided
SaveReport = VmNotSaved | VmRestored
TransferOrder = TransferFiles | CancelTransfer | RunDiskJob
TransferReport = TransferProgress | TransferEnded
MoveReport = StorageProgress | StorageMirrored | StorageMoveFailed | StorageMoveEnded
FromAgent = (
    Hello
    | Pong
    | ViewAcked
    | VmStarted
    | VmStopped
    | SaveReport
    | VmReconfigured
    | Reserved
    | Progress
    | CommitRequest
    | AttemptAbandoned
    | Ended
    | PeersRejected
    | RoutesReported
    | DiskIoReported
    | WitnessChanged
    | WitnessRetired
    | WitnessCopyWritten
    | WitnessCopyPart
    | StorageReport
    | MoveReport
    | TransferReport
    | CheckpointJobEnded
    | AgentReply
)
ToAgent = (
    Welcome
    | HelloRejected
    | ProposeView
    | Ping
    | Arbitrate
    | RetireWitness
    | WriteWitnessCopy
    | ReadWitnessCopy
    | Evicted
    | StartVm
    | StopVm
    | SaveVm
    | PauseVm
    | ShutDownVm
    | DropState
    | ReconfigureVm
    | FailVm
    | Reserve
    | Migrate
    | Decided
    | AgentQuery
    | StorageOrder
    | MoveOrder
    | TransferOrder
    | RunCheckpointJob
    | DropCheckpoints
)
MigrationMessage = (
    StreamHello
    | StreamAccepted
    | RoundEnded
    | RoundReceived
    | StopDecided
    | DeviceState
    | StateReceived
    | OpenStorage
    | StorageOpened
    | Abandoned
    | MissingPages
    | DiscardRequest
    | DiscardReply
)
PostcopyMessage = PostcopyHello | OutstandingPages | PageRequest | PagesComplete
TunnelMessage = TunnelOpen | TunnelRenew | TunnelResumed | TunnelData | Datagram
AuthMessage = AuthHello | AuthChallenge | AuthProof | AuthRefused
Message = (
    HeartbeatMessage
    | Echo
    | EchoAnswer
    | FromAgent
    | ToAgent
    | MigrationMessage
    | PostcopyMessage
    | VolumeMessage
    | TunnelMessage
    | AuthMessage
)
