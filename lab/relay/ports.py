"""The state of one port of the relay's virtual switch.

A port has one VM address, the adapter that is currently attached, and client connections, which
survive a migration.
"""

from collections.abc import Iterator

from protocol.errors import BadFrame
from protocol.messages.cables import Carried, ClientAt, PluggedIn, Rehomed
from protocol.names import Epoch
from protocol.proxy_stream import CLIENTS_MAX, End, numbered


class Port:
    """A virtual switch port. Both tunnel ends identify clients by numbers that are never reused."""

    def __init__(self) -> None:
        self.ends: dict[int, End] = {}
        self.is_plugged = False
        self._epoch = Epoch(0)
        self._until_s = 0.0
        self._came = 0
        self._due: dict[int, None] = {}

    # ---- client side

    @property
    def is_full(self) -> bool:
        return len(self.ends) >= CLIENTS_MAX

    def come(self, port: int) -> int:
        """Register a new client of the VM's `port` and return its number."""
        self._came += 1
        client = numbered(self._came, port)
        self.ends[client] = End()
        return client

    def touch(self, client: int) -> None:
        """Mark a client as having data, an acknowledgement or a close to send."""
        self._due[client] = None

    # ---- tunnel side

    def refusal(self, plug: PluggedIn, now: float) -> str:
        """Return why the adapter may not attach, or "" if it may. `now` is CLOCK_BOOTTIME."""
        if plug.until_s <= now:
            return "its guest's lease has expired"
        if self.is_plugged and self._until_s > now and plug.epoch < self._epoch:
            return f"stale epoch {plug.epoch}: the VM is running at epoch {self._epoch}"
        return ""

    def plug(self, plug: PluggedIn) -> tuple[Rehomed, tuple[int, ...]]:
        """Attach an adapter. Return the clients' stream positions and the clients that are lost.

        Clients that no guest has seen yet are kept and appear as new connections.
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
        """Return whether the guest's lease is still valid.

        A paused guest cannot check this itself.
        """
        return self.is_plugged and now < self._until_s

    def arrived(self, said: Carried) -> End | None:
        """Handle a message from the guest; return the client's stream, or None if it has closed.

        Raises BadFrame for an invalid message.
        """
        if not numbered(1, 0) <= said.client < numbered(self._came + 1, 0):
            raise BadFrame(f"unknown client {said.client}")
        end = self.ends.get(said.client)
        if end is not None:
            end.arrived(said)
            self._due[said.client] = None
        return end

    def next(self) -> Iterator[Carried]:
        """Yield all messages that are ready to send through the tunnel."""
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
