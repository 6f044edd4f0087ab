"""Tells whether this process runs in the Windows Subsystem for Linux."""

from collections.abc import Mapping


def is_wsl(kernel_release: str, environ: Mapping[str, str]) -> bool:
    """A kernel that the user has built may have any name, and sudo drops the variable."""
    return "microsoft" in kernel_release.lower() or bool(environ.get("WSL_DISTRO_NAME"))
