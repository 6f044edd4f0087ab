"""All wire messages, and the unions that say which may appear on which connection.

Start with orders.py (coordinator to agent), reports.py (agent to coordinator) and migration.py
(source to target). The other modules each cover one feature.

A message that carries authority names the cluster, the coordinator's term and the agent's
incarnation, plus the epoch and attempt for VMs and migrations. Receivers reject stale ones.

Tags, field order and enum values are part of the wire format. A class that is renamed keeps its tag
through `wire_tag`.
"""

from protocol.messages.cables import Carried, ClientAt, Datagram, PluggedIn, Rehomed, Renewed
from protocol.messages.forecasts import (
    Figure,
    Forecast,
    SampleWrites,
    Savings,
    Spread,
    WayAhead,
    Window,
    WritesForecast,
)
from protocol.messages.heartbeats import Heartbeat, HeartbeatAnswer
from protocol.messages.installations import ChangeInstallation, InstallationChanged
from protocol.messages.migration import (
    Abandoned,
    DeviceState,
    Greeted,
    Greeting,
    OpenStorage,
    RoundEnded,
    RoundReceived,
    StateReceived,
    StopDecided,
    StorageOpened,
)
from protocol.messages.orders import (
    Arbitrate,
    Decided,
    DropState,
    Evicted,
    FailVm,
    KeepCopy,
    Migrate,
    Ping,
    ProposeView,
    Reserve,
    SaveVm,
    StartVm,
    StopVm,
    TurnedAway,
    WantCopy,
    Welcome,
)
from protocol.messages.pulls import (
    MissingNamed,
    MissingPages,
    MissingTaken,
    PagesComplete,
    PagesLacking,
    PagesWanted,
    PullGreeting,
)
from protocol.messages.reports import (
    AttemptReport,
    Consented,
    CopyKept,
    CopyOffered,
    Ended,
    GaveUp,
    Hello,
    KeptImage,
    Part,
    Pong,
    Progress,
    Reserved,
    RoundRecord,
    RouteReport,
    ViewAcked,
    VmNotSaved,
    VmReport,
    VmRestored,
    VmStarted,
    VmStopped,
    WitnessChanged,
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
    VolumeAt,
    VolumeChecked,
    VolumeGone,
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
from protocol.messages.validations import Echo, EchoAnswer, Measure, Measured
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
    GoDirect,
    GrowFile,
    ListFolder,
    LookAtFile,
    OpenFile,
    ReadFile,
    Redirect,
    RenameFile,
    VolumeAnswer,
    VolumeMessage,
    VolumeRequest,
    WriteFile,
)

HeartbeatMessage = Heartbeat | HeartbeatAnswer
Question = SampleWrites | Measure | ChangeInstallation
Reply = WritesForecast | Measured | InstallationChanged
StorageOrder = (
    UseDisks
    | GrantDisk
    | FenceDisk
    | OwnDisk
    | ReleaseDisk
    | FormatDisk
    | CheckVolume
    | RemoveFiles
    | VolumeAt
    | VolumeGone
)
StorageReport = (
    DiskReport
    | DiskFenced
    | DiskOwned
    | DiskReleased
    | DiskLost
    | DiskFormatted
    | VolumeChecked
    | FilesRemoved
    | RequestRefused
)
MoveOrder = MoveStorage | StorageDecided
SaveReport = VmNotSaved | VmRestored
TransferOrder = TransferFiles | CancelTransfer
TransferReport = TransferProgress | TransferEnded
MoveReport = StorageProgress | StorageMirrored | StorageMoveFailed | StorageMoveEnded
FromAgent = (
    Hello
    | Pong
    | ViewAcked
    | VmStarted
    | VmStopped
    | SaveReport
    | Reserved
    | Progress
    | Consented
    | GaveUp
    | Ended
    | WitnessChanged
    | CopyKept
    | CopyOffered
    | StorageReport
    | MoveReport
    | TransferReport
    | Reply
)
ToAgent = (
    Welcome
    | TurnedAway
    | ProposeView
    | Ping
    | Arbitrate
    | KeepCopy
    | WantCopy
    | Evicted
    | StartVm
    | StopVm
    | SaveVm
    | DropState
    | FailVm
    | Reserve
    | Migrate
    | Decided
    | Question
    | StorageOrder
    | MoveOrder
    | TransferOrder
)
MigrationMessage = (
    Greeting
    | Greeted
    | RoundEnded
    | RoundReceived
    | StopDecided
    | DeviceState
    | StateReceived
    | OpenStorage
    | StorageOpened
    | Abandoned
    | MissingPages
    | MissingNamed
    | MissingTaken
)
PullMessage = PullGreeting | PagesLacking | PagesWanted | PagesComplete
CableMessage = PluggedIn | Renewed | Rehomed | Carried | Datagram
Message = (
    HeartbeatMessage
    | Echo
    | EchoAnswer
    | FromAgent
    | ToAgent
    | MigrationMessage
    | PullMessage
    | VolumeMessage
    | CableMessage
)

__all__ = [
    "Abandoned",
    "Arbitrate",
    "Attach",
    "Attached",
    "AttemptReport",
    "CableMessage",
    "CancelTransfer",
    "Carried",
    "ChangeInstallation",
    "CheckVolume",
    "ClientAt",
    "CloseFile",
    "Consented",
    "ConvertExtents",
    "CopyKept",
    "CopyOffered",
    "CreateFile",
    "Datagram",
    "Decided",
    "DeleteFile",
    "DeviceState",
    "DiskFenced",
    "DiskFormatted",
    "DiskLost",
    "DiskOwned",
    "DiskReleased",
    "DiskReport",
    "Done",
    "DropState",
    "Echo",
    "EchoAnswer",
    "Ended",
    "Evicted",
    "FailVm",
    "Failed",
    "FenceDisk",
    "Figure",
    "FileExtent",
    "FileOpened",
    "FileRead",
    "FilesRemoved",
    "FlushVolume",
    "FolderEntry",
    "FolderListed",
    "Forecast",
    "FormatDisk",
    "FromAgent",
    "GaveUp",
    "GoDirect",
    "GrantDisk",
    "Greeted",
    "Greeting",
    "GrowFile",
    "Heartbeat",
    "HeartbeatAnswer",
    "HeartbeatMessage",
    "Hello",
    "InstallationChanged",
    "KeepCopy",
    "KeptImage",
    "ListFolder",
    "LookAtFile",
    "Measure",
    "Measured",
    "Message",
    "Migrate",
    "MigrationMessage",
    "MissingNamed",
    "MissingPages",
    "MissingTaken",
    "MoveOrder",
    "MoveReport",
    "MoveStorage",
    "OpenFile",
    "OpenStorage",
    "OwnDisk",
    "PagesComplete",
    "PagesLacking",
    "PagesWanted",
    "Part",
    "Ping",
    "PluggedIn",
    "Pong",
    "Progress",
    "ProposeView",
    "PullGreeting",
    "PullMessage",
    "Question",
    "ReadFile",
    "Redirect",
    "Rehomed",
    "ReleaseDisk",
    "RemoveFiles",
    "RenameFile",
    "Renewed",
    "Reply",
    "RequestRefused",
    "Reserve",
    "Reserved",
    "RoundEnded",
    "RoundReceived",
    "RoundRecord",
    "RouteReport",
    "SampleWrites",
    "SaveReport",
    "SaveVm",
    "Savings",
    "Spread",
    "StartVm",
    "StateReceived",
    "StopDecided",
    "StopVm",
    "StorageDecided",
    "StorageMirrored",
    "StorageMoveEnded",
    "StorageMoveFailed",
    "StorageOpened",
    "StorageOrder",
    "StorageProgress",
    "StorageReport",
    "ToAgent",
    "TransferEnded",
    "TransferFiles",
    "TransferOrder",
    "TransferProgress",
    "TransferReport",
    "TurnedAway",
    "UseDisks",
    "ViewAcked",
    "VmNotSaved",
    "VmReport",
    "VmRestored",
    "VmStarted",
    "VmStopped",
    "VolumeAnswer",
    "VolumeAt",
    "VolumeChecked",
    "VolumeGone",
    "VolumeMessage",
    "VolumeRequest",
    "WantCopy",
    "WayAhead",
    "Welcome",
    "Window",
    "WitnessChanged",
    "WitnessStatus",
    "WriteFile",
    "WritesForecast",
]
