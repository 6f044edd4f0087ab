"""The menu by which a node is set up, with the numbers that `sconfig.cmd` of the field has."""

from collections.abc import Awaitable, Callable, Mapping

from cli.errors import DONE, OFF, Interrupted, ShellError
from cli.paths import path
from cli.session import Data, Session
from cli.times import clock

WIDTH = 44
NOWHERE = "There are no domains and no accounts here: whoever reaches the API may do all."
UPDATES = "A node runs the hvlab that started its lab: nothing is updated from here."
POWER = (
    "A lab's machines are switched from outside, like this: hvlab drain {node}, then "
    "hvlab fault kill {node}; hvlab fault restart {node} starts it again, set up as it is."
)
NOTHING: Mapping[int, str] = {
    1: NOWHERE,
    2: "The lab's topology has called it {node}: write another name there, and start a new lab.",
    3: NOWHERE,
    5: UPDATES,
    6: UPDATES,
    7: "There is no screen to look at: hvlab shell has Enter-PSSession {node}.",
    10: "Nobody logs on to a node here, so the menu comes only to who asks for it.",
    13: POWER,
    14: POWER,
}
"""Entries that the field has, and why they do nothing here."""

REMOTE = {
    "MMC": "Allow MMC Remote Management",
    "PowerShell": "Enable Windows PowerShell",
    "Server Manager": "Allow Server Manager Remote Management",
}
"""The entries that turn a way of management on or off, by the words of the API for it."""

PROMPT = "Enter number to select an option:"
YES_OR_NO = "(Y)es or (N)o:"
RULE = "=" * 64


class Left(Exception):
    """The person has gone, or no more answers come."""


def state(is_on: bool) -> str:
    return "Enabled" if is_on else "Disabled"


def entry(number: int, name: str, value: str = "") -> str:
    return f"{f'{number:>2}) {name}':<{WIDTH}}{value}".rstrip()


def menu(row: Data) -> str:
    """The main menu, with how the node is set up now."""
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
    """The ways to manage the node from elsewhere."""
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
    """One conversation. `code` is the exit code: how the last thing ended that was asked for."""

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
        """Until the person leaves, presses Ctrl-C, or the answers of a script end."""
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
        """The number of an entry; None if there is no such entry."""
        answer = await self.ask(PROMPT)
        if answer in map(str, range(1, last + 1)):
            return int(answer)
        if answer:
            self.code = OFF
            self.say(f"{answer[:40]!r} is no entry: choose 1 to {last}.")
        return None

    async def agreed(self, question: str) -> bool:
        return (await self.ask(f"{question} {YES_OR_NO}")).lower() in ("y", "yes")

    async def change(self, body: Data, done: str) -> None:
        """Have the node set up otherwise; what is refused is told, and the menu goes on."""
        try:
            self.row = await self.session.api.patch(self.where, body)
        except ShellError as exc:
            self.code = exc.exit_code
            self.say(str(exc))
        else:
            self.code = DONE
            self.say(done)

    # ---- the entries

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
                self.say(listed("Let in:", self.row["services"]))
            elif chosen is not None:
                await self.turn(list(REMOTE)[chosen - 1])

    async def turn(self, way: str) -> None:
        is_on = self.row["remote_management"][way]
        now, other = ("on", "off") if is_on else ("off", "on")
        if await self.agreed(f"{way} is {now} for management from elsewhere. Turn it {other}?"):
            body = {"remote_management": {way: not is_on}}
            await self.change(body, f"{way} is {other} now.")

    async def networks(self) -> None:
        self.say(listed("Network adapters, as the topology has them:", self.row["addresses"]))

    async def time(self) -> None:
        now = clock(self.session.wall())
        self.say(f"It is {now}. hvlab fault clock lets the clock of a node run apart.")

    async def leave(self) -> None:
        raise Left
