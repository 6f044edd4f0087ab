"""The node configuration menu, numbered like `sconfig.cmd` of Windows Server 2008 R2."""

from collections.abc import Awaitable, Callable, Mapping

from cli.errors import EXIT_OK, EXIT_USAGE, CliError, Interrupted
from cli.paths import path
from cli.session import Data, Session
from cli.times import format_clock
from protocol.advice import advise

WIDTH = 44
NO_ACCOUNTS = "hvlab has no domains or accounts: anyone who can reach the API has full access."
NO_UPDATES = "Nodes run the hvlab version that started their lab and cannot be updated here."
NO_POWER_CONTROL = (
    "Nodes are powered off from outside: run {drain}, then {kill}. "
    "{restart} starts it again with the same configuration."
)
UNSUPPORTED: Mapping[int, str] = {
    1: NO_ACCOUNTS,
    2: "The name {node} comes from the lab's topology. Change it there and start a new lab.",
    3: NO_ACCOUNTS,
    5: NO_UPDATES,
    6: NO_UPDATES,
    7: "Nodes have no desktop. Use Enter-PSSession {node} in hvlab shell.",
    10: "Nodes have no logon, so this menu appears only when you run hvlab sconfig.",
    13: NO_POWER_CONTROL,
    14: NO_POWER_CONTROL,
}
"""Windows menu entries that have no effect in hvlab, with the explanation to print."""


def explain_unsupported(entry: int, node: str) -> str:
    return UNSUPPORTED[entry].format(
        node=node,
        drain=advise("drain", node),
        kill=advise("fault kill", node),
        restart=advise("fault restart", node),
    )


REMOTE_METHODS = {
    "MMC": "Allow MMC Remote Management",
    "PowerShell": "Enable Windows PowerShell",
    "Server Manager": "Allow Server Manager Remote Management",
}
"""Menu labels of the remote management methods, by their API names."""

PROMPT = "Enter number to select an option:"
YES_OR_NO = "(Y)es or (N)o:"
RULE = "=" * 64


class MenuExit(Exception):
    """The user left the menu, or input ended."""


def enabled_label(is_on: bool) -> str:
    return "Enabled" if is_on else "Disabled"


def entry(number: int, name: str, value: str = "") -> str:
    return f"{f'{number:>2}) {name}':<{WIDTH}}{value}".rstrip()


def menu(row: Data) -> str:
    """Render the main menu with the node's current configuration."""
    edition, release = row["edition"], row.get("release", {}).get("title", "2008 R2")
    title = "Hyper-V Configuration" if edition == "Hyper-V Server" else "Server Configuration"
    lines = (
        *(RULE, f"{title} ({edition} {release})".center(len(RULE)).rstrip(), RULE, ""),
        entry(1, "Domain/Workgroup:", "WORKGROUP"),
        entry(2, "Computer Name:", row["node"]),
        entry(3, "Add Local Administrator"),
        *(entry(4, "Configure Remote Management"), ""),
        entry(5, "Windows Update Settings:", "Manual"),
        entry(6, "Download and Install Updates"),
        *(entry(7, "Remote Desktop:", enabled_label(False)), ""),
        entry(8, "Network Settings"),
        entry(9, "Date and Time"),
        entry(10, "Do not display this menu at login"),
        *(entry(11, "Failover Clustering Feature", enabled_label(row["failover_clustering"])), ""),
        entry(12, "Log Off User"),
        entry(13, "Restart Server"),
        entry(14, "Shut Down Server"),
        *(entry(15, "Exit to Command Line"), ""),
    )
    return "\n".join(lines)


def remote_menu(row: Data) -> str:
    """Render the remote management submenu."""
    on = row["remote_management"]
    lines = (
        *("", "Configure Remote Management", ""),
        *(
            entry(number, name, enabled_label(on[method]))
            for number, (method, name) in enumerate(REMOTE_METHODS.items(), 1)
        ),
        entry(4, "Show Windows Firewall settings"),
        *(entry(5, "Return to main menu"), ""),
    )
    return "\n".join(lines)


def format_list(title: str, rows: Mapping[str, str]) -> str:
    return "\n".join(["", title, *(f"  {name:<16}{value}" for name, value in rows.items())])


class Menu:
    """One interactive menu session. `code` is the exit code of the last action."""

    def __init__(self, session: Session, node: str) -> None:
        self.session, self.node = session, node
        self.url_path = path("nodes", node, "installation")
        self.row: Data = {}
        self.code = EXIT_OK
        self.actions: Mapping[int, Callable[[], Awaitable[None]]] = {
            4: self.remote,
            8: self.networks,
            9: self.time,
            11: self.clustering,
            12: self.leave,
            15: self.leave,
        }

    async def run(self) -> int:
        """Run until the user exits, presses Ctrl-C, or input ends. Return the exit code."""
        try:
            while True:
                self.row = await self.session.api.get(self.url_path)
                self.show(menu(self.row))
                chosen = await self.read_option(15)
                if chosen is not None and chosen in UNSUPPORTED:
                    self.show(explain_unsupported(chosen, self.node))
                elif chosen is not None:
                    await self.actions[chosen]()
        except MenuExit:
            return self.code

    def show(self, text: str) -> None:
        self.session.show(None, lambda: [text])

    async def ask(self, question: str) -> str:
        try:
            answer = await self.session.ask(question)
        except Interrupted:
            answer = None
        if answer is None:
            raise MenuExit
        return answer.strip()

    async def read_option(self, last: int) -> int | None:
        """Prompt for an option from 1 to `last`. Return None if the answer is not one."""
        answer = await self.ask(PROMPT)
        if answer in map(str, range(1, last + 1)):
            return int(answer)
        if answer:
            self.code = EXIT_USAGE
            self.show(f"Invalid option {answer[:40]!r}: choose 1 to {last}.")
        return None

    async def confirm(self, question: str) -> bool:
        return (await self.ask(f"{question} {YES_OR_NO}")).lower() in ("y", "yes")

    async def change(self, body: Data, done: str) -> None:
        """Change the node's configuration. A refusal is printed, and the menu continues."""
        try:
            self.row = await self.session.api.patch(self.url_path, body)
        except CliError as exc:
            self.code = exc.exit_code
            self.show(str(exc))
        else:
            self.code = EXIT_OK
            self.show(done)

    # ---- menu entries

    async def clustering(self) -> None:
        installed = self.row["failover_clustering"]
        now, verb = ("installed", "Remove") if installed else ("not installed", "Install")
        question = f"The Failover Clustering feature is {now}. {verb} it?"
        if await self.confirm(question):
            done = (
                "The Failover Clustering feature is "
                f"{'removed from' if installed else 'installed on'}"
            )
            await self.change({"failover_clustering": not installed}, f"{done} {self.node}.")

    async def remote(self) -> None:
        while True:
            self.show(remote_menu(self.row))
            chosen = await self.read_option(5)
            if chosen == 5:
                return
            if chosen == 4:
                self.show(format_list("Allowed through the firewall:", self.row["services"]))
            elif chosen is not None:
                await self.toggle_remote(list(REMOTE_METHODS)[chosen - 1])

    async def toggle_remote(self, method: str) -> None:
        is_on = self.row["remote_management"][method]
        now, other = ("on", "off") if is_on else ("off", "on")
        if await self.confirm(f"Remote management with {method} is {now}. Turn it {other}?"):
            body = {"remote_management": {method: not is_on}}
            await self.change(body, f"{method} is now {other}.")

    async def networks(self) -> None:
        self.show(format_list("Network adapters (set in the topology):", self.row["addresses"]))

    async def time(self) -> None:
        now = format_clock(self.session.wall_time())
        command = advise("fault clock", self.node, rate=0.99)
        self.show(f"The time is {now}. Use {command} to make the node's clock drift.")

    async def leave(self) -> None:
        raise MenuExit
