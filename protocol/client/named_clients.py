"""The command line that runs a program as a named client of a lab."""

from collections.abc import Sequence
from dataclasses import dataclass

WITHOUT_PROXY = ("no_proxy=*", "NO_PROXY=*")
"""A proxy is outside the lab, so a program that tried the user's would reach no guest."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientEntry:
    """The way into a client's network: the namespaces of a process, or of a container."""

    pid: int = 0
    container: str = ""
    image: str = ""
    """The image that has the client's programs."""

    def in_namespaces(self, argv: Sequence[str], folder: str, *, enters_user: bool) -> list[str]:
        """Return the command that runs `argv` in `folder`."""
        as_user = ("--user", "--preserve-credentials") if enters_user else ()
        enter = ("nsenter", f"--target={self.pid}", *as_user, "--net", "--mount", "--uts", "--")
        return [*enter, "env", f"--chdir={folder}", *WITHOUT_PROXY, *argv]

    def in_container(self, argv: Sequence[str], folder: str, *, user: int, group: int) -> list[str]:
        """The program shares the client's process ids, so the kernel ends it with the client."""
        return [
            *("docker", "run", "--rm", "--interactive"),
            f"--network=container:{self.container}",
            f"--pid=container:{self.container}",
            f"--user={user}:{group}",
            f"--volume={folder}:{folder}",
            f"--workdir={folder}",
            *(f"--env={setting}" for setting in WITHOUT_PROXY),
            f"--entrypoint={argv[0]}",
            "--",
            self.image,
            *argv[1:],
        ]
