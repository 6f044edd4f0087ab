"""Status data of the coordinators and of etcd's members."""

from typing import Any

from coordinator.store.control_plane import CoordinatorHealth, CoordinatorState
from coordinator.txn.state import CoreState


def control_plane_data(state: CoreState, leader: str | None) -> dict[str, Any]:
    plane = state.control_plane
    own_name = state.config.leader
    known = {own_name: CoordinatorHealth(own_name, CoordinatorState.STANDBY)}
    known |= {coordinator.name: coordinator for coordinator in plane.coordinators}
    states = {
        name: CoordinatorState.UNKNOWN if plane.is_etcd_down else coordinator.state
        for name, coordinator in sorted(known.items())
    }
    states[own_name] = CoordinatorState.STANDBY
    if leader is not None and leader in states:
        states[leader] = CoordinatorState.LEADER
    # A coordinator that was elected and waits for quorum follows nobody.
    followers = [
        name
        for name, shown in states.items()
        if shown is CoordinatorState.STANDBY and (state.is_mirror or name != own_name)
    ]
    return {
        "followers": followers,
        "coordinators": [
            {"name": name, "state": shown.value, "api": known[name].api or None}
            for name, shown in states.items()
        ],
        "etcd_members": [
            {"name": member.name, "state": member.state.value, "peer_urls": list(member.peer_urls)}
            for member in plane.etcd_members
        ],
        "no_spare": [] if leader is None else list(plane.warnings(leader)),
    }
