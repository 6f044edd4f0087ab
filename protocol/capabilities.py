"""The Linux capabilities of a container image's program, named as Docker names them."""

from collections.abc import Collection

ALL = "ALL"
_DEFAULTS = (
    *("AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD"),
    *("NET_BIND_SERVICE", "NET_RAW", "SETFCAP", "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT"),
)
"""Docker's default set. Entry points need some of them to change owners and to drop privileges."""

_CAPABILITIES = (
    *_DEFAULTS,
    *("AUDIT_CONTROL", "AUDIT_READ", "BLOCK_SUSPEND", "BPF", "CHECKPOINT_RESTORE"),
    *("DAC_READ_SEARCH", "IPC_LOCK", "IPC_OWNER", "LEASE", "LINUX_IMMUTABLE", "MAC_ADMIN"),
    *("MAC_OVERRIDE", "NET_ADMIN", "NET_BROADCAST", "PERFMON", "SYSLOG", "SYS_ADMIN", "SYS_BOOT"),
    *("SYS_MODULE", "SYS_NICE", "SYS_PACCT", "SYS_PTRACE", "SYS_RAWIO", "SYS_RESOURCE"),
    *("SYS_TIME", "SYS_TTY_CONFIG", "WAKE_ALARM"),
)


def parse_capabilities(value: object) -> tuple[str, ...]:
    """Read a name or a list of names, in any case and with or without CAP_. Raises ValueError."""
    names = set()
    for given in value if isinstance(value, list | tuple) else [value]:
        name = given.upper().removeprefix("CAP_") if isinstance(given, str) else None
        if name is None or name not in (ALL, *_CAPABILITIES):
            raise ValueError(
                f"invalid capability {given!r}: expected a name from capabilities(7), such as "
                f"NET_ADMIN, or {ALL}"
            )
        names.add(name)
    return tuple(sorted(names))


def capabilities_with(added: Collection[str]) -> list[str]:
    """Return the default and the added capabilities, by the kernel's names."""
    wanted = _CAPABILITIES if ALL in added else (*_DEFAULTS, *added)
    return [f"CAP_{name}" for name in _CAPABILITIES if name in wanted]
