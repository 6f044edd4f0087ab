"""A simulated client's link to a volume's owner, directed by the real `NetworkChoice`.

Each message travels with the number of its request. Those about the connection have number 0.
"""

import itertools
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Any

from agent.storage.csv.failback import PROBE_INTERVAL_S
from agent.storage.csv.network_choice import ATTACH_TIMEOUT_S, NetworkChoice
from agent.storage.csv.silence import PROGRESS_INTERVAL_S, SILENCE_TIMEOUT_S, SilenceDetector
from lab.verify.simulation.net import Link, LinkEnd
from protocol.names import Member, NetworkName

if TYPE_CHECKING:
    from lab.verify.simulation.storage.volume_clients import SimVolumeClient

IN_PROCESS = NetworkName("in-process")
"""How the owner's own client reaches it. No fault cuts this."""


class SimOwnerLink:
    """A link to the owner at one epoch. It sends unanswered requests again on the next network."""

    def __init__(
        self, client: "SimVolumeClient", owner: Member, networks: tuple[NetworkName, ...]
    ) -> None:
        self._client = client
        self._agent = client.agent
        self._net = client.agent.cluster.net
        self._owner_machine = client.agent.cluster.machines[owner.node]
        self._networks = (IN_PROCESS,) if owner.node == client.agent.node else networks
        self._choice = NetworkChoice(len(self._networks))
        self._numbers = itertools.count(1)
        self._unsent: list[Any] = []
        self._unanswered: dict[int, Any] = {}
        self._end: LinkEnd | None = None
        self._generation = 0
        """Counts the closed connections, whose timers and messages are ignored."""

        self._is_attached = False
        self._is_watching = False
        self._received = 0
        self._better: int | None = None
        """The network to move to, once the requests on this one are answered."""

    @property
    def network(self) -> NetworkName:
        return self._networks[self._choice.network]

    def send(self, request: Any) -> None:
        if self._choice.has_owner:
            self._unsent.append(request)
            self._flush()

    def close(self) -> None:
        """End the connection and its timers."""
        self._generation += 1
        self._is_attached = False
        self._is_watching = False
        self._better = None
        self._unsent = [*self._unanswered.values(), *self._unsent]
        self._unanswered = {}
        if self._end is not None:
            self._end.link_ref[0].close(self._end, "the client disconnected")
            self._end = None

    def _later(self, delay_s: float, call: Callable[..., None], *args: Any) -> None:
        self._agent.call_later(delay_s, self._call_if_current, self._generation, call, *args)

    def _call_if_current(self, generation: int, call: Callable[..., None], *args: Any) -> None:
        if generation == self._generation:
            call(*args)

    # ---- attaching

    def connect(self) -> None:
        agent = self._agent
        owner = self._owner_machine.agent
        if self._net.blocks_connection(self.network, agent.node, self._owner_machine.node):
            self._later(ATTACH_TIMEOUT_S, self._on_attach_failed, "The owner is unreachable.")
            return
        if owner is None or owner.disks is None:
            self._later(0.0, self._on_attach_failed, "The owner is not running.")
            return
        call = partial(agent.call_soon, self._call_if_current, self._generation)
        end = LinkEnd(agent.node, partial(call, self._on_message), partial(call, self._on_closed))
        owner_end = owner.disks.accept_client(
            self._client.path.disk, self._client.machine.epoch, agent.incarnation
        )
        link = Link(self._net, self.network, end, owner_end)
        end.link_ref.append(link)
        owner_end.link_ref.append(link)
        self._end = end
        link.send(end, (0, ("attach",)))
        self._later(ATTACH_TIMEOUT_S, self._on_attach_timeout, self._received)

    def _on_attach_timeout(self, received: int) -> None:
        if received == self._received:
            self._on_attach_failed("The owner did not respond.")

    def _on_attach_failed(self, reason: str, *, is_refusal: bool = False) -> None:
        self.close()
        backoff_s = self._choice.on_attach_failed(is_refusal=is_refusal)
        if backoff_s is None:
            self.connect()
        else:
            self._later(backoff_s, self.connect)
            self._report_lost(reason)

    def _on_attached(self) -> None:
        self._is_attached = True
        if self._choice.network:
            self._later(PROBE_INTERVAL_S, self._probe)
        if self._choice.on_attached():
            self._client.on_owner_connected()
        self._flush()

    def _on_closed(self, reason: str, better: int | None = None) -> None:
        if not self._is_attached:
            self._on_attach_failed(reason)
            return
        self.close()
        self._later(self._choice.on_closed(self._agent.machine.clock.now, better), self.connect)

    def _report_lost(self, reason: str) -> None:
        self._unsent = []
        self._client.on_owner_lost(reason)

    # ---- requests

    def _flush(self) -> None:
        """Send the waiting requests, or move to the better network once this one is idle."""
        if self._end is None or not self._is_attached:
            return
        if self._better is not None:
            if not self._unanswered:
                self._on_closed("A better network works again.", self._better)
            return
        for request in self._unsent:
            number = next(self._numbers)
            self._unanswered[number] = request
            self._end.link_ref[0].send(self._end, (number, request))
        self._unsent = []
        if self._unanswered and not self._is_watching:
            self._is_watching = True
            self._later(PROGRESS_INTERVAL_S, self._check_silence, SilenceDetector())

    def _on_message(self, numbered: tuple[int, Any]) -> None:
        self._received += 1
        match numbered:
            case (0, ("attached",)):
                self._on_attached()
            case (0, ("progress",)):
                self._later(ATTACH_TIMEOUT_S, self._on_attach_timeout, self._received)
            case (0, ("denied", reason)):
                self._on_attach_failed(reason, is_refusal=True)
            case (_, ("denied", reason)):
                self._choice.on_denied()
                self._on_closed(reason)
                self._report_lost(reason)
            case (number, reply):
                del self._unanswered[number]
                self._client.on_reply(reply)
                self._flush()

    def _would_answer(self, network: NetworkName) -> bool:
        """Stands in for probes and for the progress reports on requests, which are not sent."""
        owner = self._owner_machine.agent
        if owner is None or owner.frozen:
            return False
        return not self._net.blocks_connection(network, self._agent.node, owner.node)

    def _check_silence(self, detector: SilenceDetector) -> None:
        if not self._unanswered:
            self._is_watching = False
        elif detector.is_dead_after(True, has_received=self._would_answer(self.network)):
            self._on_closed("The owner sent nothing.")
        else:
            self._later(PROGRESS_INTERVAL_S, self._check_silence, detector)

    # ---- failback

    def _probe(self) -> None:
        answers = list(map(self._would_answer, self._networks[: self._choice.network]))
        self._later(0.0 if all(answers) else ATTACH_TIMEOUT_S, self._on_probed, answers)

    def _on_probed(self, answers: list[bool]) -> None:
        self._better = self._choice.on_probes(answers)
        if self._better is None:
            self._later(PROBE_INTERVAL_S, self._probe)
        else:
            self._later(SILENCE_TIMEOUT_S, self._check_drain, self._received)
            self._flush()

    def _check_drain(self, received: int) -> None:
        """Put the failback off until a later probe if outstanding requests get no replies."""
        if received != self._received:
            self._later(SILENCE_TIMEOUT_S, self._check_drain, self._received)
            return
        self._better = None
        self._later(PROBE_INTERVAL_S, self._probe)
        self._flush()
