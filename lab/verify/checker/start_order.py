"""Whether the group sets on which a VM depends are ready."""

import math
from collections.abc import Iterator

from lab.verify.checker.constraints import Bar, Question
from lab.verify.checker.model.wishes import State, wish_at
from protocol.event_ids import EventId

WAITS = (EventId.GROUP_WAITING, EventId.GROUP_NOT_PLACED, EventId.GROUP_FAILED)
SLACK_S = 0.5


def unready_provider(question: Question) -> Bar | None:
    """Return why the VM must wait, or may have to. A certain reason comes first."""
    bars = list(_unready_providers(question))
    return next((bar for bar in bars if bar.since), next(iter(bars), None))


def _unready_providers(question: Question) -> Iterator[Bar]:
    known = question.known
    during = question.during
    if known.value("vm", question.vm, "clustered", during) is False:
        return  # the start order holds only for groups
    sets = known.objects("group set", during)
    members = {name: known.names("group set", name, "groups", during) for name in sets}
    providers = {name: known.names("group set", name, "providers", during) for name in sets}
    is_global = {name: known.value("group set", name, "is_global", during) for name in sets}
    if None in (*members.values(), *providers.values(), *is_global.values()):
        yield Bar("may wait for a group set")
        return

    def with_providers(names: list[str]) -> set[str]:
        reached = set[str]()
        while names:
            if (name := names.pop()) not in reached:
                reached.add(name)
                names += providers.get(name) or ()
        return reached

    own = [name for name in sets if question.vm in (members[name] or ())]
    first = with_providers([name for name in sets if is_global[name]])
    needed = with_providers(list(own)) | (first if first.isdisjoint(own) else set())
    for name in sorted(needed.difference(own)):
        yield from _unready_members(question, name, members.get(name) or ())


def _unready_members(question: Question, name: str, members: tuple[str, ...]) -> Iterator[Bar]:
    known = question.known
    from_s, at_s = question.during
    delay = known.setting("group set", name, "startup_delay", question.during)
    count = known.number("group set", name, "startup_count", question.during)
    if delay is None or count is None or not all(known.is_named(vm, from_s) for vm in members):
        yield Bar(f"may wait for the group set {name}")
        return
    delay_s = float(str(delay.value))
    late = []
    for vm in members:
        stay = question.whereabouts.stay(vm, question.position)
        wish = wish_at(question.record, vm, at_s)
        is_wanted = wish is not None and wish.state is State.RUNNING and wish.is_certain
        is_waiting = stay.event is not None and stay.event.id in WAITS and is_wanted
        if is_waiting or (stay.is_running and stay.started_s + delay_s - SLACK_S > at_s):
            late.append(vm)
        last_s = stay.event.at if stay.event else -math.inf
        is_off = question.known.facts("vm", vm, "is_at_rest", question.during) == {True}
        if not is_off and (not stay.is_running or last_s + delay_s > from_s):
            yield Bar(f"may wait for {vm} of the group set {name}")
    if late and len(members) - len(late) < count:
        yield Bar(f"must wait for {late[0]} of the group set {name}", delay.since)
