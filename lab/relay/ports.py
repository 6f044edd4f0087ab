"""A port of the virtual switch that the relay is for VMs: an address, the VM whose adapter is
plugged in there, and its clients, who stay when the VM moves.
"""

from collections.abc import Iterator

from protocol.errors import BadFrame
from protocol.messages.cables import Carried, ClientAt, PluggedIn, Rehomed
from protocol.names import Epoch
from protocol.proxy_stream import CLIENTS_MAX, End, numbered


class Port:
    """Both ends of it are told apart by numbers: a client has one that nobody had before."""

    def __init__(self) -> None:
        self.ends: dict[int, End] = {}
        self.is_plugged = False
        self._epoch = Epoch(0)
        self._until_s = 0.0
        self._came = 0
        self._due: dict[int, None] = {}

    # ---- for clients

    @property
    def is_full(self) -> bool:
        return len(self.ends) >= CLIENTS_MAX

    def come(self, port: int) -> int:
        """A new client of what the VM has at `port`, by its number."""
        self._came += 1
        client = numbered(self._came, port)
        self.ends[client] = End()
        return client

    def touch(self, client: int) -> None:
        """It has said, heard or ended something."""
        self._due[client] = None

    # ---- for the cable

    def refusal(self, plug: PluggedIn, now: float) -> str:
        """Why this adapter is not let in; nothing if it is. `now`: CLOCK_BOOTTIME."""
        if plug.until_s <= now:
            return "its guest may not run any more"
        if self.is_plugged and self._until_s > now and plug.epoch < self._epoch:
            return f"the VM runs under epoch {self._epoch}, not under {plug.epoch}"
        return ""

    def plug(self, plug: PluggedIn) -> tuple[Rehomed, tuple[int, ...]]:
        """The guest is there now: how far its clients have come, and whom it does not know.

        Those whom no guest has heard yet are new to this one.
        """
        self.is_plugged, self._epoch, self._until_s = True, plug.epoch, plug.until_s
        known = {one.client: one.heard for one in plug.clients}
        stay, lost = [], []
        for client, end in self.ends.items():
            if end.resume(known.get(client, 0)) and (client in known or end.is_new):
                stay += [ClientAt(client, end.heard)] if client in known else []
            else:
                lost.append(client)
        for client in lost:
            del self.ends[client]
        self._due = dict.fromkeys(self.ends)
        return Rehomed(tuple(stay)), tuple(lost)

    def unplug(self) -> None:
        self.is_plugged = False

    def renew(self, until_s: float) -> None:
        self._until_s = until_s

    def may_speak(self, now: float) -> bool:
        """Whether what its guest says still counts: one that is frozen does not know the time."""
        return self.is_plugged and now < self._until_s

    def arrived(self, said: Carried) -> End | None:
        """Whose client has something to hear now; None if that one has gone. BadFrame if it cannot
        be.
        """
        if not numbered(1, 0) <= said.client < numbered(self._came + 1, 0):
            raise BadFrame(f"client {said.client} has never been here")
        end = self.ends.get(said.client)
        if end is not None:
            end.arrived(said)
            self._due[said.client] = None
        return end

    def next(self) -> Iterator[Carried]:
        """All that there is to say over the cable now."""
        if not self.is_plugged:
            return
        for client in tuple(self._due):
            if client in self.ends:
                end = self.ends[client]
                while said := end.next(client):
                    yield said
                if end.is_over:
                    del self.ends[client]
        self._due.clear()
