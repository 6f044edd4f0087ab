"""`hvlab quorum`: show, configure and force quorum."""

from typing import Annotated

import typer

from cli.command import Prompter, api_command
from cli.commands.service import IgnorePersistentState, start_body
from cli.confirmation import QUORUM_PHRASE, confirm_phrase
from cli.errors import EXIT_OK, UsageError
from cli.render import quorum
from cli.session import Command, Data, Session, examples
from cli.waiting import require_applied
from protocol.names import QuorumMode
from protocol.windows.cloud_witness import DEFAULT_ENDPOINT

group = typer.Typer(no_args_is_help=True, help="Show, configure or force quorum.")

WITNESS_KINDS = {
    QuorumMode.NODE_AND_DISK: "Disk",
    QuorumMode.DISK_ONLY: "Disk",
    QuorumMode.NODE_AND_SHARE: "FileShare",
}
"""The kind of witness that each mode requires, if any."""


def request_body(mode: QuorumMode, witness: str | None, name: str | None) -> Data:
    """Build the request body.

    Raises UsageError if the witness is missing or the mode takes none.
    """
    kind = WITNESS_KINDS.get(mode)
    if kind is None:
        if witness is not None or name is not None:
            raise UsageError(
                f"{mode.value} takes no witness: omit the witness options or choose another mode"
            )
        return {"mode": mode.value}
    if not witness:
        expected = "a disk or its folder" if kind == "Disk" else "the folder of a file share"
        raise UsageError(f"{mode.value} needs a witness: pass --witness PATH, {expected}")
    body = {"kind": kind, "path": witness}
    return {"mode": mode.value, "witness": body if name is None else {**body, "name": name}}


def cloud_body(mode: QuorumMode, account: str, endpoint: str | None, folder: str | None) -> Data:
    if mode is not QuorumMode.NODE_AND_SHARE:
        raise UsageError(f"a cloud witness needs the mode {QuorumMode.NODE_AND_SHARE.value}")
    fields = {"kind": "Cloud", "account": account, "endpoint": endpoint, "path": folder}
    return {"mode": mode.value, "witness": {k: v for k, v in fields.items() if v is not None}}


def describe_pending_votes(row: Data) -> str:
    return "the votes have not changed on all nodes" if row["pending"] else ""


def describe_rest(row: Data) -> str:
    """Return what keeps a new quorum mode from being in force, or ""."""
    witness = row["witness"]
    if witness is not None and witness["votes"] and not witness["counted"]:
        return f"no node holds the witness {witness['name']}"
    return describe_pending_votes(row)


def report(session: Session, data: Data) -> int:
    session.show(data, lambda: quorum.quorum(data))
    return EXIT_OK


@group.command(epilog=examples("hvlab quorum show", "hvlab quorum show --json"))
@api_command
async def show(session: Session) -> int:
    """Show the voters, the vote count, and how many more votes can be lost."""
    return report(session, await session.api.get("/quorum"))


@group.command(
    "set",
    epilog=examples(
        "hvlab quorum set NodeMajority",
        "hvlab quorum set NodeAndDiskMajority --witness 'Cluster Disk 3'",
        "hvlab quorum set NodeAndDiskMajority --witness $PWD/witness",
        "hvlab quorum set NodeAndFileShareMajority --witness $PWD/share --witness-name share1",
        "hvlab quorum set NodeAndFileShareMajority --cloud-account contoso",
    ),
)
@api_command
def set_mode(
    mode: Annotated[
        QuorumMode,
        typer.Argument(
            metavar="MODE",
            case_sensitive=False,
            help="Quorum mode: NodeMajority, NodeAndDiskMajority, NodeAndFileShareMajority or "
            "DiskOnly.",
        ),
    ],
    witness: Annotated[
        str | None,
        typer.Option(
            metavar="PATH",
            help="A SAN disk, or a folder that all nodes can reach. Required by every mode "
            "except NodeMajority, but optional for a cloud witness.",
        ),
    ] = None,
    witness_name: Annotated[
        str | None, typer.Option(metavar="WITNESS", help="Display name of the witness.")
    ] = None,
    cloud_account: Annotated[
        str | None,
        typer.Option(
            metavar="ACCOUNT",
            help="Use a cloud witness with this storage account, from personality 2016. A folder "
            "of the lab stands in for it, so no key is needed.",
        ),
    ] = None,
    cloud_endpoint: Annotated[
        str | None,
        typer.Option(metavar="DOMAIN", help=f"Its endpoint. Default: {DEFAULT_ENDPOINT}."),
    ] = None,
) -> Command:
    """Change the quorum mode and witness.

    Nothing is taken offline. The change is refused if the cluster would lose quorum. The command
    waits up to 45 s for a former witness disk to return to Available Storage.
    """
    if cloud_account is None and cloud_endpoint is None:
        body = request_body(mode, witness, witness_name)
    elif cloud_account is None or witness_name is not None:
        raise UsageError("a cloud witness is named by --cloud-account, not by --witness-name")
    else:
        body = cloud_body(mode, cloud_account, cloud_endpoint, witness)

    async def command(session: Session) -> int:
        reply = await session.api.put("/quorum", body)
        return report(session, await require_applied(session, reply, "/quorum", describe_rest))

    return command


@group.command(
    epilog=examples(
        "hvlab quorum force node1",
        f'hvlab quorum force node1 node2 --confirm "{QUORUM_PHRASE}" --json',
    )
)
@api_command
def force(
    prompter: Prompter,
    nodes: Annotated[
        list[str], typer.Argument(metavar="NODE...", help="Nodes that are to run the cluster.")
    ],
    confirm: Annotated[
        str | None,
        typer.Option(
            "--confirm",
            metavar="PHRASE",
            help=f'Confirm with "{QUORUM_PHRASE}", after checking that this is true. Default: '
            "prompt. Required in scripts and with --json.",
        ),
    ] = None,
    ignore_persistent_state: IgnorePersistentState = False,
) -> Command:
    """Force the cluster to run on these nodes without a quorum.

    Only their votes count until other nodes return. If any other node is still running, VMs can run
    twice, so you must confirm that none is.
    """
    confirm_phrase(prompter, confirm)

    async def command(session: Session) -> int:
        body = {"nodes": nodes, "confirm": True, **(start_body(ignore_persistent_state) or {})}
        return report(session, await session.api.post("/quorum/force", body))

    return command


def add_to(app: typer.Typer) -> None:
    app.add_typer(group, name="quorum")
