"""Reduces each `Pong` to what has changed since the previous one."""

from dataclasses import replace

from protocol.messages import Pong, PongDelta


def as_delta(pong: Pong, previous: Pong | None) -> Pong:
    """Return `pong` as a delta to `previous`, if there is one. Both are full reports."""
    if previous is None:
        return pong
    changed, removed = [], {}
    if pong.vms != previous.vms:
        removed = {report.vm: report for report in previous.vms}
        changed = [report for report in pong.vms if removed.pop(report.vm, None) != report]
    routes_changed = pong.routes is not previous.routes and pong.routes != previous.routes
    images_changed = pong.cached_images != previous.cached_images
    return replace(
        pong,
        routes=pong.routes if routes_changed else (),
        vms=tuple(changed),
        cached_images=pong.cached_images if images_changed else (),
        delta=PongDelta(previous.seq, tuple(removed), routes_changed, images_changed),
    )
