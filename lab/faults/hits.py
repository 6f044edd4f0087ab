"""Finds out which effects have hit something.

A kill hits its process at once. A link rule, a slow SAN or a blocked file only lies in wait. Their
evidence is lost when they change, so `ActiveFaults` reads it before every change.
"""

import asyncio
import contextlib
from collections.abc import Collection

from lab.common.errors import LabError
from lab.faults.effects import BlockedFile, Effect, SanDelay, SanPathCut, WitnessOffline
from lab.faults.observing import ask_san
from lab.net.fabric.cuts import Cut, host_cuts
from lab.process.home import LabRecord
from lab.process.procfs import is_running


def has_hit_locally(lab: LabRecord, effect: Effect) -> bool:
    """Return whether the effect has evidence for which no counter has to be read."""
    running = [node.name for node in lab.nodes if is_running(node.process)]
    match effect:
        case Cut():
            # The node sees its adapter lose the link, and may avoid it without sending a packet.
            return effect.is_unplugged and effect.host in running
        case SanDelay() | SanPathCut():
            return False
        case BlockedFile(is_fatal=False):
            return effect.failed_write(lab.state_dir).exists()
        case WitnessOffline():
            return any(_uses_folder_witness(lab, node) for node in running)
    return True


async def counted_hits(lab: LabRecord, effects: Collection[Effect]) -> set[Effect]:
    """Return effects that the kernel, the relay, the VM switch or the SAN has seen traffic meet."""
    hits: set[Effect] = set()
    if cuts := [effect for effect in effects if isinstance(effect, Cut)]:
        from lab.faults.wires.faults import hits_on_frames, matched_flows  # deferred: slow

        with contextlib.suppress(LabError, OSError):  # the fault must still be healable
            hits.update(await asyncio.to_thread(hits_on_frames, lab))
        with contextlib.suppress(LabError, OSError):
            flows = await asyncio.to_thread(matched_flows, lab) if host_cuts(cuts) else set()
            hits.update(cut for cut in cuts if not flows.isdisjoint(cut.flows.values()))
    on_san = [effect for effect in effects if isinstance(effect, SanDelay | SanPathCut)]
    if on_san and (reply := await ask_san(lab, "hits")):
        for effect in on_san:
            match effect:
                case SanDelay() if reply["delayed"]:
                    hits.add(effect)
                case SanPathCut(node, net) if lab.node(node).addresses[net] in reply["reset"]:
                    hits.add(effect)
    return hits


def _uses_folder_witness(lab: LabRecord, node: str) -> bool:
    from agent.io.state_dir import read_record  # deferred: slow to import
    from protocol.disks import witness_disk

    votes = read_record(lab.state_dir / "nodes" / node).votes
    witness = None if votes is None else votes.witness
    return witness is not None and witness_disk(witness.path) is None
