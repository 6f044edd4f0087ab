"""What the host and the guest's /etc/program tell each other about a container's program."""

import hashlib
import io
import json
import re
from collections.abc import Sequence

from protocol.capabilities import capabilities_with
from protocol.container_image import Program
from protocol.program_files import ProgramFile

EXIT_RECORD = slice(2048, 4096)
"""Where in its RAM the guest leaves the program's exit status and last output.

Linux does not use the first page. Unlike the console's output, the record migrates with the guest.
"""

_EXIT = re.compile(rb"hvlab-exit (\d+)\n([^\0]*)")
_FILE_SYSTEMS: tuple[tuple[str, str, list[str]], ...] = (
    ("/proc", "proc", []),
    ("/dev", "tmpfs", ["nosuid", "mode=755"]),
    ("/dev/pts", "devpts", ["newinstance", "ptmxmode=0666", "mode=0620", "gid=5"]),
    ("/dev/shm", "tmpfs", ["nosuid", "nodev", "mode=1777"]),
    ("/dev/mqueue", "mqueue", []),
    ("/sys", "sysfs", ["ro"]),
)
_BIND_MOUNTS = ("/etc/hostname", "/etc/hosts", "/etc/resolv.conf", "/sys/fs/cgroup")
_OPEN_FILES_MAX = 65536


def files_archive(program: Program, files: Sequence[ProgramFile]) -> bytes:
    """Return the archive that the guest unpacks in /run. It has numbers in place of the paths.

    Each line of its `file-names` has a file's number, digest and path. The guest's disk stores the
    digests, and a new one replaces what the program has written. So their input cannot change.
    """
    import tarfile  # deferred: every agent imports this module

    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w:gz", format=tarfile.GNU_FORMAT) as archive:
        names = ""
        for number, file in enumerate(files):
            content = file.content()
            member = tarfile.TarInfo(f"file-{number}")
            member.size = len(content)
            member.mode = file.guest_mode
            member.uid = program.uid
            member.gid = program.gid
            archive.addfile(member, io.BytesIO(content))
            original = f"{file.path}\0{member.mode}\0".encode() + content
            names += f"{number} {hashlib.sha256(original).hexdigest()[:32]} {file.path}\n"
        member = tarfile.TarInfo("file-names")
        member.size = len(names.encode())
        archive.addfile(member, io.BytesIO(names.encode()))
    return packed.getvalue()


def runtime_config(program: Program, host_name: str, files: Sequence[ProgramFile] = ()) -> bytes:
    """Return the config.json of the OCI runtime specification. No shell reads any of its text."""
    capabilities = capabilities_with(program.cap_add)
    held = capabilities if program.uid == 0 else []
    environment = list(program.environment)
    if not any(entry.startswith("HOSTNAME=") for entry in environment):
        environment.append(f"HOSTNAME={host_name}")
    mounts = [
        {"destination": path, "type": kind, "source": kind, "options": options}
        for path, kind, options in _FILE_SYSTEMS
    ]
    given_paths = {file.path for file in files}
    mounts += [
        {"destination": path, "type": "bind", "source": path, "options": ["bind"]}
        for path in _BIND_MOUNTS
        if path not in given_paths
    ]
    config = {
        "ociVersion": "1.0.2",
        "root": {"path": "/data"},
        "mounts": mounts,
        "process": {
            "args": program.arguments,
            "env": environment,
            "cwd": program.folder,
            "user": {"uid": program.uid, "gid": program.gid, "additionalGids": program.groups},
            "capabilities": {"bounding": capabilities, "effective": held, "permitted": held},
            "rlimits": [
                {"type": "RLIMIT_NOFILE", "soft": _OPEN_FILES_MAX, "hard": _OPEN_FILES_MAX}
            ],
        },
        "linux": {
            # As process 1, a server does not take its stale pid file for that of a running one.
            "namespaces": [{"type": "pid"}, {"type": "mount"}],
            "personality": {"domain": "LINUX"},  # it would inherit crun's fixed addresses
        },
    }
    return json.dumps(config, ensure_ascii=False).encode()


def read_exit(record: bytes) -> tuple[int, bytes]:
    """Return the exit status and the last output; status 0 if the program has not failed."""
    match = _EXIT.match(record)
    return (int(match[1]), match[2]) if match else (0, b"")
