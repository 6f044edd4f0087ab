"""The table of VM settings. To add one that no agent needs, add a field to `StoredSettings`."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, fields, replace
from typing import Any, TypeVar

from protocol.advice import advise
from protocol.names import VmSpec
from protocol.vm_settings.drives import SCSI_CONTROLLERS_MAX
from protocol.vm_settings.setting import Kind, Value, VmSetting, When
from protocol.vm_settings.unemulated import Unemulated
from protocol.windows.personalities import VM_VERSIONS, Personality

_Value = TypeVar("_Value", bool, int, str)
LINUX_PROCESSORS_MAX = 64
_DYNAMIC_BYTES_MAX = 240 << 40
_KINDS = {bool: Kind.FLAG, int: Kind.NUMBER, str: Kind.TEXT}
_NO_SCHEDULER = Unemulated("all VMs share this machine's processors on equal terms")
_PLAIN_PROCESSORS = Unemulated(
    "its processors are plain cores of one NUMA node, with a fixed set of features", only_linux=True
)
_NO_BALLOON = Unemulated(
    "the guest has no balloon driver", "give it static memory", only_linux=True
)


def stored(default: _Value, label: str, help: str, changes: When, **more: Any) -> _Value:
    """Declare a field of `StoredSettings`. `more` holds further fields of `VmSetting`."""
    kind = Kind.CHOICE if "choices" in more else _KINDS[type(default)]
    entry = {"kind": kind, "label": label, "help": help, "changes": changes}
    return field(default=default, metadata=entry | more)


def _dynamic(
    default: int, label: str, help: str, since: Personality = Personality.R2008, **limits: Any
) -> int:
    """Declare a setting of dynamic memory. Without `limits`, it is a size."""
    more = limits or {"kind": Kind.MEMORY, "maximum": _DYNAMIC_BYTES_MAX}
    help = f"Dynamic memory: {help}."
    return stored(
        default, label, help, When.ALWAYS, page="Memory", has_effect=True, since=since, **more
    )


def _service(label: str, effect: str = "", default: bool = True, **more: Any) -> bool:
    help = f"Integration service: {effect}." if effect else "Integration service."
    page = "Integration Services"
    return stored(default, label, help, When.ALWAYS, page=page, has_effect=bool(effect), **more)


def _com_pipe(number: int) -> str:
    help = f"The named pipe of COM port {number}."
    return stored(
        "",
        f"COM {number} pipe",
        help,
        When.ALWAYS,
        page="Management",
        maximum=256,
        unemulated=Unemulated(
            "a lab has no named pipes", f"use `{advise('vm console', 'VM')}`", only_linux=True
        ),
    )


def _com_debugger(number: int) -> bool:
    help = f"A debugger uses COM port {number}."
    return stored(False, f"COM {number} debugger mode", help, When.ALWAYS, page="Management")


@dataclass(frozen=True, slots=True)
class StoredSettings:
    """The settings that the coordinator keeps in the VM's row, outside its specification.

    A field's name is a key in the VM's row and in exports, so it must never change.
    """

    memory_minimum: int = _dynamic(
        0,
        "Minimum memory",
        "the least that it keeps; 0 for its memory size, up to 512 MiB",
        since=Personality.V2012,
    )
    memory_maximum: int = _dynamic(1 << 40, "Maximum memory", "the most that it gets")
    memory_buffer: int = _dynamic(
        20, "Memory buffer", "per cent of its demand to assign on top", minimum=5, maximum=2000
    )
    memory_priority: int = _dynamic(
        50, "Memory priority", "the higher gets memory first", minimum=0, maximum=100
    )
    memory_demand: int = _dynamic(
        0,
        "Memory demand",
        "what a synthetic guest asks for, if more than its memory in use",
        kind=Kind.MEMORY,
        maximum=_DYNAMIC_BYTES_MAX,
        unemulated=_NO_BALLOON,
    )
    processor_count: int = stored(
        1,
        "Processor count",
        f"Number of virtual processors. A Linux guest gets up to {LINUX_PROCESSORS_MAX}, and a "
        "synthetic guest has one thread.",
        When.OFF,
        page="Processor",
        minimum=1,
        maximum=2048,
        has_effect=True,
    )
    notes: str = stored("", "Notes", "Notes about the VM.", When.ALWAYS, page="Notes", maximum=4096)
    tags: str = stored(
        "",
        "Tags",
        "Words that classify the VM, such as prod web.",
        When.ALWAYS,
        page="Notes",
        maximum=256,
    )
    processor_reserve: int = stored(
        0,
        "Processor reserve",
        "Percentage of its processors that is reserved for the VM.",
        When.ALWAYS,
        page="Processor",
        maximum=100,
        unemulated=_NO_SCHEDULER,
    )
    processor_limit: int = stored(
        100,
        "Processor limit",
        "Percentage of the time for which its processors may run. 0 is refused.",
        When.ALWAYS,
        page="Processor",
        maximum=100,
        has_effect=True,
        unemulated=Unemulated("a guest needs some time to run", "give 1 to 100", is_harmless=bool),
    )
    processor_weight: int = stored(
        100,
        "Relative weight",
        "Share of the processors, relative to other VMs.",
        When.ALWAYS,
        page="Processor",
        minimum=1,
        maximum=10_000,
        unemulated=_NO_SCHEDULER,
    )
    processor_demand: int = stored(
        0,
        "Processor demand",
        "Percentage of its processors that the guest is reported to use. 0 follows its workload.",
        When.ALWAYS,
        page="Processor",
        maximum=100,
        has_effect=True,
    )
    network_demand: int = stored(
        0,
        "Network demand",
        "Bytes per second that the guest is reported to send on its first adapter.",
        When.ALWAYS,
        page="Management",
        maximum=10**11,
        has_effect=True,
    )
    resource_metering: bool = stored(
        False,
        "Resource metering",
        "Add up the VM's use of processors, memory and network, for Measure-VM.",
        When.ALWAYS,
        page="Management",
        has_effect=True,
        since=Personality.V2012,
    )
    threads_per_core: int = stored(
        1,
        "Threads per core",
        "Hardware threads per core; 0 for as many as the host has.",
        When.OFF,
        page="Processor",
        maximum=64,
        since=Personality.V2016,
        unemulated=_PLAIN_PROCESSORS._replace(is_harmless=lambda threads: threads == 0),
    )
    processors_per_numa_node: int = stored(
        64,
        "Processors per NUMA node",
        "Most processors in one virtual NUMA node.",
        When.OFF,
        page="Processor",
        minimum=1,
        maximum=2048,
        since=Personality.V2012,
        unemulated=_PLAIN_PROCESSORS._replace(
            is_harmless=lambda count: int(count) >= LINUX_PROCESSORS_MAX
        ),
    )
    numa_nodes_per_socket: int = stored(
        1,
        "NUMA nodes per socket",
        "Most virtual NUMA nodes on one socket.",
        When.OFF,
        page="Processor",
        minimum=1,
        maximum=64,
        since=Personality.V2012,
    )
    nested_virtualization: bool = stored(
        False,
        "Nested virtualization",
        "Expose the virtualization extensions to the guest.",
        When.OFF,
        page="Processor",
        since=Personality.V2016,
        unemulated=_PLAIN_PROCESSORS,
    )
    older_systems_compatible: bool = stored(
        False,
        "Older operating systems",
        "Limit the processor features for systems such as Windows NT.",
        When.OFF,
        page="Processor",
        unemulated=_PLAIN_PROCESSORS,
    )
    host_resource_protection: bool = stored(
        False,
        "Host resource protection",
        "Throttle a guest that is excessively active.",
        When.ALWAYS,
        page="Processor",
        since=Personality.V2016,
        unemulated=Unemulated("no guest is throttled for its activity", "set processor_limit"),
    )
    start_action: str = stored(
        "Default",
        "Automatic start action",
        "What a VM that is not clustered does when its node starts. Default is StartIfRunning.",
        When.ALWAYS,
        page="Management",
        choices=("Default", "Nothing", "StartIfRunning", "Start"),
        has_effect=True,
    )
    start_delay_s: int = stored(
        0,
        "Startup delay",
        "Seconds that a VM that is not clustered waits before that start.",
        When.ALWAYS,
        page="Management",
        maximum=999_999_999,
        has_effect=True,
    )
    stop_action: str = stored(
        "Default",
        "Automatic stop action",
        "What a VM that is not clustered does when its node shuts down.",
        When.ALWAYS,
        page="Management",
        choices=("Default", "TurnOff", "Save", "ShutDown"),
        has_effect=True,
    )
    critical_error_action: str = stored(
        "Pause",
        "Critical error action",
        "What the VM does when its shared volume is lost: fail, or pause. None before 2016.",
        When.ALWAYS,
        page="Management",
        choices=("None", "Pause"),
        has_effect=True,
        since=Personality.V2016,
    )
    critical_error_timeout_min: int = stored(
        30,
        "Critical error timeout",
        "Minutes of such a pause before the VM is turned off.",
        When.ALWAYS,
        page="Management",
        maximum=1440,
        has_effect=True,
        since=Personality.V2016,
    )
    smart_paging_path: str = stored(
        "",
        "Smart Paging file location",
        "Folder for Smart Paging files. Empty for the VM's own.",
        When.OFF_OR_SAVED,
        page="Management",
        maximum=260,
        since=Personality.V2012,
    )
    lock_on_disconnect: bool = stored(
        False,
        "Lock on disconnect",
        "Lock the guest's console when its user disconnects.",
        When.ALWAYS,
        page="Management",
        since=Personality.V2016,
    )
    session_transport: str = stored(
        "VMBus",
        "Enhanced session transport",
        "Transport of enhanced sessions.",
        When.ALWAYS,
        page="Management",
        choices=("VMBus", "HvSocket"),
        since=Personality.V2019,
    )
    com1_path: str = _com_pipe(1)
    com1_debugger: bool = _com_debugger(1)
    com2_path: str = _com_pipe(2)
    com2_debugger: bool = _com_debugger(2)
    configuration_in_parent: bool = stored(
        False,
        "Configuration in the parent folder",
        "On local storage, PowerShell shows the configuration one folder above the disks.",
        When.ALWAYS,
        page="Management",
        is_exported=False,
        has_effect=True,
    )
    configuration_folder: str = stored(
        "",
        "Configuration folder",
        "The folder of its shared volume in which PowerShell shows the configuration, such as "
        "/VMs/web01. Empty for the VM's own.",
        When.ALWAYS,
        page="Management",
        maximum=256,
        is_exported=False,
        has_effect=True,
    )
    guest_cache_types: bool = stored(
        False,
        "Guest-controlled cache types",
        "Let the guest choose the cache types of its memory.",
        When.OFF,
        page="Memory",
        since=Personality.V2016,
    )
    low_mmio_space: int = stored(
        128 << 20,
        "Low MMIO space",
        "Memory-mapped I/O space below 4 GiB.",
        When.OFF,
        page="Memory",
        kind=Kind.MEMORY,
        minimum=128 << 20,
        maximum=3584 << 20,
        since=Personality.V2016,
    )
    high_mmio_space: int = stored(
        512 << 20,
        "High MMIO space",
        "Memory-mapped I/O space above 4 GiB.",
        When.OFF,
        page="Memory",
        kind=Kind.MEMORY,
        maximum=1 << 46,
        since=Personality.V2016,
    )
    memory_per_numa_node: int = stored(
        0,
        "Memory per NUMA node",
        "Most memory in one virtual NUMA node; 0 for no limit.",
        When.OFF,
        page="Processor",
        kind=Kind.MEMORY,
        since=Personality.V2012,
        unemulated=_PLAIN_PROCESSORS,
    )
    heartbeat_service: bool = _service("Heartbeat", "notice a guest that hangs")
    shutdown_service: bool = _service("Operating system shutdown", "let the host shut it down")
    data_exchange_service: bool = _service("Data exchange", "show the guest's name and addresses")
    time_sync_service: bool = _service("Time synchronization", "set the clock after a pause")
    backup_service: bool = _service(
        "Backup (volume shadow copy)", "let it flush its disks for a production checkpoint"
    )
    guest_file_service: bool = _service("Guest services", default=False, since=Personality.R2012)
    checkpoint_type: str = stored(
        "Standard",
        "Checkpoint type",
        "Standard checkpoints hold the guest's memory. For production checkpoints it flushes its "
        "disks instead. If it cannot, Production takes a standard one, and ProductionOnly fails.",
        When.ALWAYS,
        page="Checkpoints",
        choices=("Standard", "Production", "ProductionOnly", "Disabled"),
        has_effect=True,
        since=Personality.V2016,
    )
    automatic_checkpoints: bool = stored(
        False,
        "Automatic checkpoints",
        "Whether to take a checkpoint at each start.",
        When.ALWAYS,
        page="Checkpoints",
        since=Personality.V2019,
        unemulated=Unemulated("a start takes no checkpoint", "take one before the start"),
    )
    checkpoint_path: str = stored(
        "",
        "Checkpoint file location",
        "Folder for checkpoints. Empty for the VM's own.",
        When.ALWAYS,
        page="Checkpoints",
        maximum=256,
        unemulated=Unemulated("checkpoints are always in the VM's folder"),
    )
    generation: int = stored(
        1,
        "Generation",
        "1 has a BIOS and IDE controllers. 2 has UEFI settings, and only SCSI and VHDX.",
        When.AT_CREATION,
        page="Firmware",
        minimum=1,
        maximum=2,
        has_effect=True,
        since=Personality.R2012,
    )
    version: str = stored(
        "Default",
        "Configuration version",
        "Only hosts whose release has this version run the VM. Default is the newest of the "
        "functional level.",
        When.AT_CREATION,
        page="Firmware",
        choices=("Default", *VM_VERSIONS),
        has_effect=True,
    )
    boot_order: str = stored(
        "",
        "Boot order",
        "Such as IDE,CD,LegacyNetworkAdapter,Floppy, or SCSI:0:0,Network:1 in generation 2. Empty "
        "for the default.",
        When.ALWAYS,
        page="Firmware",
        maximum=4096,
        unemulated=Unemulated(
            "it boots only from its kernel or its first disk",
            "leave it empty, or put IDE or SCSI:0:0 first",
            is_harmless=lambda order: str(order).lstrip().upper().startswith(("IDE", "SCSI:0:0")),
            only_linux=True,
        ),
    )
    num_lock: bool = stored(
        False,
        "Num Lock",
        "The BIOS turns Num Lock on, in generation 1.",
        When.OFF,
        page="Firmware",
        generation=1,
    )
    secure_boot: bool = stored(
        False,
        "Secure Boot",
        "Secure Boot, in generation 2.",
        When.OFF,
        page="Firmware",
        generation=2,
        unemulated=Unemulated("nothing checks its kernel's signature", only_linux=True),
    )
    secure_boot_template: str = stored(
        "MicrosoftWindows",
        "Secure Boot template",
        "The certificates that Secure Boot trusts.",
        When.OFF,
        page="Firmware",
        choices=("MicrosoftWindows", "MicrosoftUEFICertificateAuthority", "OpenSourceShieldedVM"),
        since=Personality.V2016,
        generation=2,
    )
    network_boot_protocol: str = stored(
        "IPv4",
        "Network boot protocol",
        "The protocol for a network boot, in generation 2.",
        When.OFF,
        page="Firmware",
        choices=("IPv4", "IPv6"),
        generation=2,
    )
    console_mode: str = stored(
        "Default",
        "Firmware console",
        "Where the firmware writes its output, in generation 2.",
        When.OFF,
        page="Firmware",
        choices=("Default", "COM1", "COM2", "None"),
        since=Personality.V2016,
        generation=2,
    )
    pause_after_boot_failure: bool = stored(
        False,
        "Pause after boot failure",
        "The firmware waits after a boot device has failed, in generation 2.",
        When.OFF,
        page="Firmware",
        since=Personality.V2016,
        generation=2,
    )
    scsi_controllers: int = stored(
        1,
        "SCSI controllers",
        "Number of SCSI controllers, each with 64 slots.",
        When.OFF,
        page="Hard Drives",
        maximum=SCSI_CONTROLLERS_MAX,
        has_effect=True,
    )

    @property
    def running_percent(self) -> int:
        """The processor limit in force. Earlier releases accepted 0, and ran such a VM freely."""
        return self.processor_limit or 100

    def values(self) -> dict[str, Value]:
        return {setting.name: getattr(self, setting.name) for setting in STORED_SETTINGS}

    def changed(self) -> dict[str, Value]:
        """Return the values that differ from their defaults. Only those are stored."""
        return {name: value for name, value in self.values().items() if value != _DEFAULTS[name]}

    def exported(self) -> dict[str, Value]:
        return {name: value for name, value in self.changed().items() if SETTINGS[name].is_exported}

    @staticmethod
    def read(data: Mapping[str, Any]) -> "StoredSettings":
        """Return the settings among the entries of `data`, with defaults for the others."""
        given = {name: data[name] for name in _DEFAULTS if name in data}
        return StoredSettings(**given) if given else DEFAULT_SETTINGS


SPEC_SETTINGS = (
    VmSetting(
        "memory",
        "memory_bytes",
        Kind.MEMORY,
        None,
        "Memory",
        "Memory size, such as 1GiB. From 2016, static memory can also change while the VM runs.",
        When.OFF,
        page="Memory",
        has_effect=True,
    ),
    VmSetting(
        "memory_in_use",
        "memory_in_use",
        Kind.MEMORY,
        0,
        "Memory in use",
        "How much of its memory a synthetic guest fills and writes, such as 256MiB. The rest costs "
        "nothing. 0 for all of it.",
        When.OFF,
        page="Memory",
        has_effect=True,
    ),
    VmSetting(
        "dynamic_memory",
        "dynamic_memory",
        Kind.FLAG,
        False,
        "Dynamic memory",
        "Start with its memory size, and then follow the guest's demand. Not for Linux guests.",
        When.OFF,
        page="Memory",
        has_effect=True,
        unemulated=_NO_BALLOON,
    ),
    VmSetting(
        "switch",
        "switch",
        Kind.TEXT,
        "",
        "Switch",
        "Virtual switch of the VM's first adapter. Empty for none.",
        When.ALWAYS,
        page="Network Adapter",
        maximum=64,
        has_effect=True,
    ),
    VmSetting(
        "compatible",
        "compatible",
        Kind.FLAG,
        False,
        "Processor compatibility",
        "Processor compatibility mode: expose only features common to all of the vendor's "
        "processors.",
        When.OFF,
        page="Processor",
        has_effect=True,
    ),
)
"""The fields of `VmSpec` that can change. Agents act on them.

A new one is a field with `metadata=SETTING`, and has the same `name` and `key`.
"""

_DEFAULTS: dict[str, Any] = {field.name: field.default for field in fields(StoredSettings)}
DEFAULT_SETTINGS = StoredSettings()
STORED_SETTINGS = tuple(
    VmSetting(field.name, field.name, default=_DEFAULTS[field.name], **field.metadata)
    for field in fields(StoredSettings)
)
SETTINGS = {setting.name: setting for setting in (*SPEC_SETTINGS, *STORED_SETTINGS)}
GENERATED_SETTINGS = tuple(
    setting
    for setting in SETTINGS.values()
    if setting.name not in ("memory", "switch", "compatible")
)
"""The settings whose fields and options for a new VM are generated. The others have their own."""

GENERATED_SPEC_SETTINGS = tuple(
    setting for setting in GENERATED_SETTINGS if setting in SPEC_SETTINGS
)


def spec_values(spec: VmSpec, settings: Iterable[VmSetting] = SPEC_SETTINGS) -> dict[str, Value]:
    return {setting.name: getattr(spec, setting.key) for setting in settings}


def with_spec_values(spec: VmSpec, values: Mapping[str, Any]) -> VmSpec:
    """Return `spec` with the settings among the entries of `values`."""
    given = (setting for setting in SPEC_SETTINGS if setting.name in values)
    return replace(spec, **{setting.key: values[setting.name] for setting in given})
