"""The notices above every view: lost contact or quorum, waiting VMs, a full disk, and so on."""

from collections.abc import Iterator

from cli.render.rejections import describe_rejection
from console.model.cells import BAD, BUSY, WARN, time_cell
from console.model.entries import Entry
from console.model.menus import START_CLUSTER
from console.model.panes import Note
from console.model.state import ClusterState

WAITS_MAX = 3


def banners(state: ClusterState) -> Iterator[Note]:
    status = state.status
    if state.problem:
        shown = (
            f" The data shown is from {time_cell(state.heard_at).text} and may be out of date."
            " VMs keep running while their nodes have quorum."
            if status
            else ""
        )
        text = f"{state.problem[:1].upper()}{state.problem[1:]}. The console keeps trying.{shown}"
        title = (
            "The coordinator refuses the console" if state.is_refused else "No coordinator answers"
        )
        yield Note(BAD, text, title=title)
        return
    if not status:
        yield Note(BUSY, "Connecting to the coordinator.")
        return
    quorum = status["quorum"]
    if state.is_stopped:
        text = "Its virtual machines and disks are offline."
        yield Note(WARN, text, [START_CLUSTER], title="The cluster is shut down")
    elif status.get("state") == "Stopping":
        yield Note(
            BUSY, "Its virtual machines go offline first.", title="The cluster is shutting down"
        )
    elif state.cluster and not quorum["has_quorum"] and quorum.get("known", True):
        votes = (
            f"{quorum['present']} of {quorum['votes']} votes present, {quorum['needed']} needed."
        )
        text = (
            f"{status['waiting'] or votes} Guests are paused once their node's lease expires, and "
            "the states shown may be out of date."
        )
        force = Entry("Force Cluster Start...", "force-quorum")
        yield Note(BAD, text, [force], title="The cluster has no quorum")
    elif state.cluster and not status["leader"]:
        text = f"{status['waiting']} The states shown may be out of date."
        yield Note(WARN, text, title="No coordinator leads the cluster")
    elif quorum["forced"]:
        yield Note(WARN, "The cluster runs without a majority of its votes.", title="Forced quorum")
    if waits := status.get("isolation_waits"):
        text = " ".join(wait["message"] for wait in waits[:WAITS_MAX])
        more = f" hvlab status lists all {len(waits)}." if len(waits) > WAITS_MAX else ""
        yield Note(WARN, text + more, title="Failover is delayed")
    if sentences := status.get("no_spare"):
        yield Note(WARN, " ".join(sentences), title="No spare is left")
    for sentence in status["out_of_space"]:
        yield Note(BAD, sentence, title="Out of space")
    if rejected := status.get("rejected_by_nodes"):
        more = f" hvlab status lists all {len(rejected)}." if len(rejected) > 1 else ""
        text = f"It failed {describe_rejection(rejected[0])}{more}"
        yield Note(BAD, text, title="Authentication between nodes failed")
