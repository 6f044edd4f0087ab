"""The features of this machine that change results, apart from the nodes' dirty tracker."""

import re
import socket
from pathlib import Path

BUFFER_BYTES_MAX = 1 << 29
_HUGE_PAGES = "/sys/kernel/mm/transparent_hugepage/shmem_enabled"


def machine_features() -> dict[str, str]:
    with socket.socket() as probe:
        congestion = probe.getsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, 16)
        return {
            "processor": _find(r"model name\s*: (.*)", "/proc/cpuinfo"),
            "rmem_max": str(_buffer_limit_bytes(probe, socket.SO_RCVBUF)),
            "wmem_max": str(_buffer_limit_bytes(probe, socket.SO_SNDBUF)),
            "tcp_rmem": _find(r"(.+)", "/proc/sys/net/ipv4/tcp_rmem"),
            "tcp_wmem": _find(r"(.+)", "/proc/sys/net/ipv4/tcp_wmem"),
            "congestion_control": congestion.rstrip(b"\0").decode(),
            "shmem_huge_pages": _find(r"\[(\w+)\]", _HUGE_PAGES),
        }


def _buffer_limit_bytes(probe: socket.socket, option: int) -> int:
    """Ask a socket, because a container may not see the sysctl. Linux reports twice the size."""
    probe.setsockopt(socket.SOL_SOCKET, option, BUFFER_BYTES_MAX)
    return probe.getsockopt(socket.SOL_SOCKET, option) // 2


def _find(pattern: str, file: str) -> str:
    try:
        match = re.search(pattern, Path(file).read_text(encoding="utf-8"))
    except OSError:
        match = None
    return " ".join(match[1].split()) if match else "unknown"
