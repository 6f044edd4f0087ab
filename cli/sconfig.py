"""The node configuration menu, numbered like `sconfig.cmd` of Windows Server 2008 R2."""

from collections.abc import Awaitable, Callable, Mapping

from cli.errors import DONE, OFF, Interrupted, ShellError
from cli.paths import path
from cli.session import Data, Session
from cli.times import clock

WIDTH = 44
NOWHERE = "hvlab has no domains or accounts: anyone who can reach the API has full access."
UPDATES = "Nodes run the hvlab version that started their lab and cannot be updated here."
POWER = (
    "Nodes are powered off from outside: run hvlab drain {node}, then hvlab fault kill {node}. "
    "hvlab fault restart {node} starts it again with the same configuration."
)
NOTHING: Mapping[int, str] = {
    1: NOWHERE,
    2: "The name {node} comes from the lab's topology. Change it there and start a new lab.",
    3: NOWHERE,
    5: UPDATES,
    6: UPDATES,
    7: "Nodes have no desktop. Use Enter-PSSession {node} in hvlab shell.",
    10: "Nodes have no logon, so this menu appears only when you run hvlab sconfig.",
    13: POWER,
    14: POWER,
}
"""Windows menu entries that have no effect in hvlab, with the explanation to print."""

REMOTE = {
    "MMC": "Allow MMC Remote Management",
    "PowerShell": "Enable Windows PowerShell",
    "Server Manager": "Allow Server Manager Remote Management",
}
"""Menu labels of the remote management methods, by their API names."""

PROMPT = "Enter number to select an option:"
YES_OR_NO = "(Y)es or (N)o:"
RULE = "=" * 64


class Left(Exception):
    """The user left the menu, or input ended."""


def state(is_on: bool) -> str:
    return "Enabled" if is_on else "Disabled"


def entry(number: int, name: str, value: str = "") -> str:
    return f"{f'{number:>2}) {name}':<{WIDTH}}{value}".rstrip()


def menu(row: Data) -> str:
    """Render the main menu with the node's current configuration."""
    edition = row["edition"]
    title = "Hyper-V Configuration" if edition == "Hyper-V Server" else "Server Configuration"
    lines = (
        *(RULE, f"{title} ({edition} 2008 R2)".center(len(RULE)).rstrip(), RULE, ""),
        entry(1, "Domain/Workgroup:", "WORKGROUP"),
        entry(2, "Computer Name:", row["node"]),
        entry(3, "Add Local Administrator"),
        *(entry(4, "Configure Remote Management"), ""),
        entry(5, "Windows Update Settings:", "Manual"),
        entry(6, "Download and Install Updates"),
        *(entry(7, "Remote Desktop:", state(False)), ""),
        entry(8, "Network Settings"),
        entry(9, "Date and Time"),
        entry(10, "Do not display this menu at login"),
        *(entry(11, "Failover Clustering Feature", state(row["failover_clustering"])), ""),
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
            entry(number, name, state(on[way]))
            for number, (way, name) in enumerate(REMOTE.items(), 1)
        ),
        entry(4, "Show Windows Firewall settings"),
        *(entry(5, "Return to main menu"), ""),
    )
    return "\n".join(lines)


def listed(title: str, rows: Mapping[str, str]) -> str:
    return "\n".join(["", title, *(f"  {name:<16}{value}" for name, value in rows.items())])


class Menu:
    """One interactive menu session. `code` is the exit code of the last action."""

    def __init__(self, session: Session, node: str) -> None:
        self.session, self.node = session, node
        self.where = path("nodes", node, "installation")
        self.row: Data = {}
        self.code = DONE
        self.does: Mapping[int, Callable[[], Awaitable[None]]] = {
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
                self.row = await self.session.api.get(self.where)
                self.say(menu(self.row))
                chosen = await self.chosen(15)
                if chosen is not None and chosen in NOTHING:
                    self.say(NOTHING[chosen].format(node=self.node))
                elif chosen is not None:
                    await self.does[chosen]()
        except Left:
            return self.code

    def say(self, words: str) -> None:
        self.session.show(None, lambda: [words])

    async def ask(self, question: str) -> str:
        try:
            answer = await self.session.asked(question)
        except Interrupted:
            answer = None
        if answer is None:
            raise Left
        return answer.strip()

    async def chosen(self, last: int) -> int | None:
        """Prompt for an option from 1 to `last`. Return None if the answer is not one."""
        answer = await self.ask(PROMPT)
        if answer in map(str, range(1, last + 1)):
            return int(answer)
        if answer:
            self.code = OFF
            self.say(f"Invalid option {answer[:40]!r}: choose 1 to {last}.")
        return None

    async def agreed(self, question: str) -> bool:
        return (await self.ask(f"{question} {YES_OR_NO}")).lower() in ("y", "yes")

    async def change(self, body: Data, done: str) -> None:
        """Change the node's configuration. A refusal is printed, and the menu continues."""
        try:
            self.row = await self.session.api.patch(self.where, body)
        except ShellError as exc:
            self.code = exc.exit_code
            self.say(str(exc))
        else:
            self.code = DONE
            self.say(done)

    # ---- menu entries

    async def clustering(self) -> None:
        has = self.row["failover_clustering"]
        now, deed = ("installed", "Remove") if has else ("not installed", "Install")
        question = f"The Failover Clustering feature is {now}. {deed} it?"
        if await self.agreed(question):
            done = f"The Failover Clustering feature is {'removed from' if has else 'installed on'}"
            await self.change({"failover_clustering": not has}, f"{done} {self.node}.")

    async def remote(self) -> None:
        while True:
            self.say(remote_menu(self.row))
            chosen = await self.chosen(5)
            if chosen == 5:
                return
            if chosen == 4:
                self.say(listed("Allowed through the firewall:", self.row["services"]))
            elif chosen is not None:
                await self.turn(list(REMOTE)[chosen - 1])

    async def turn(self, way: str) -> None:
        is_on = self.row["remote_management"][way]
        now, other = ("on", "off") if is_on else ("off", "on")
        if await self.agreed(f"Remote management with {way} is {now}. Turn it {other}?"):
            body = {"remote_management": {way: not is_on}}
            await self.change(body, f"{way} is now {other}.")

    async def networks(self) -> None:
        self.say(listed("Network adapters (set in the topology):", self.row["addresses"]))

    async def time(self) -> None:
        now = clock(self.session.wall())
        self.say(f"The time is {now}. Use hvlab fault clock to make a node's clock drift.")

    async def leave(self) -> None:
        raise Left
