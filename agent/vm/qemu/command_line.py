"""Builds QEMU's command line from a VM's specification.

QEMU does not notice a device state from another processor model, so source and target must derive
their options from the specification alone. Files are passed as descriptors and the VM's name is
left out, so that no path or name can be read as an option.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from protocol.names import PAGE_BYTES, VmSpec
from protocol.processors import DEFAULT_PROCESSOR, Maker, Processor

_VENDORS = {Maker.INTEL: "GenuineIntel", Maker.AMD: "AuthenticAMD"}
_ACCELERATORS = {
    # A full translation cache is flushed whole. Only the part that is used takes memory.
    "tcg": "tcg,tb-size=256",
    "kvm": "kvm",
}
_KVM_PROCESSOR_OPTIONS = (
    "enforce",  # or QEMU would leave out the features that the host lacks, with only a warning
    # With these features the host's kernel would write to the guest's memory by itself.
    *("-kvm-steal-time", "-kvm-pv-eoi", "-kvm-asyncpf"),
)
_KERNEL_ARGUMENTS = (
    *("console=ttyS0", "quiet"),
    "panic=-1",  # reset at once, which the worker notices
    *("no_timer_check", "tsc=reliable"),  # these checks misfire on a busy host
)


@dataclass(frozen=True, slots=True)
class Descriptors:
    """The descriptors that QEMU inherits, apart from those of devices."""

    memory: int
    monitor: int
    kernel: int | None
    initrd: int | None


def qemu_arguments(
    spec: VmSpec,
    fds: Descriptors,
    kernel_arguments: Sequence[str],
    *,
    is_incoming: bool,
    is_one_thread: bool = False,
) -> list[str]:
    """Return the options of a QEMU that waits, stopped, to boot or to load a device state.

    With `is_one_thread`, emulated processors take turns. The device state does not depend on that.
    """
    assert spec.guest is not None, "not a Linux guest"
    ram_bytes = spec.ram_pages * PAGE_BYTES
    machine = "memory-backend=ram,smm=off,vmport=off,suppress-vmdesc=on"
    backend = f"memory-backend-file,id=ram,size={ram_bytes},share=on"
    append = " ".join([*_KERNEL_ARGUMENTS, *kernel_arguments, spec.guest.append]).strip()
    accelerator = _ACCELERATORS[spec.accelerator]
    if is_one_thread and spec.accelerator == "tcg":
        accelerator += ",thread=single"
    return [
        *("-nodefaults", "-no-user-config", "-display", "none", "-S"),
        *("-accel", accelerator),
        *("-machine", f"type={_escape(spec.guest.machine)},{machine}"),
        *("-cpu", cpu_model(spec.processor or DEFAULT_PROCESSOR)),
        *("-smp", str(spec.booted_processors)),
        *("-m", f"{ram_bytes}B"),
        *("-object", f"{backend},mem-path={_path(fds.memory)}"),
        *("-chardev", f"socket,id=monitor,fd={fds.monitor}"),
        *("-qmp", "chardev:monitor"),
        # The worker turns announcements off. QEMU 7.2 then frees their timer when it loads a state,
        # and crashes at the guest's next reboot, unless the adapter does not offer them.
        *("-global", "virtio-net-device.guest_announce=off"),
        *("-device", "virtio-rng-pci,addr=0x6"),  # without it, a boot waits for entropy
        *(() if fds.kernel is None else ("-kernel", _path(fds.kernel), "-append", append)),
        *(() if fds.initrd is None else ("-initrd", _path(fds.initrd))),
        *(("-incoming", "defer") if is_incoming else ()),
    ]


def cpu_model(processor: Processor) -> str:
    """Return the value of `-cpu` that shows the guest this processor and its features."""
    features = list(processor.features)
    is_emulated = processor.accelerator == "tcg"
    if is_emulated and "xsave" in features:
        features.append("xsaveopt")  # Linux does not boot under TCG with only the first
    words = [
        f"vendor={_VENDORS[processor.maker]}",
        f"family={processor.family}",
        f"model={processor.model}",
        f"model-id={processor.name}",
        "-svm",
        *(f"+{feature}" for feature in features),
        *(() if is_emulated else _KVM_PROCESSOR_OPTIONS),
    ]
    # Unlike other options, -cpu has no escape for a comma.
    return ",".join(["qemu64", *(word.replace(",", " ") for word in words)])


def _escape(value: str) -> str:
    return value.replace(",", ",,")


def _path(fd: int) -> str:
    return f"/proc/self/fd/{fd}"
