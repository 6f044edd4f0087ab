"""The port of one network adapter of a Linux guest."""

import asyncio
import logging
import secrets
from collections.abc import Callable
from functools import partial
from ipaddress import IPv4Address
from typing import TYPE_CHECKING

from lab.net.vmswitch import dhcp, dns
from lab.net.vmswitch.faults import CLIENTS, Station, Transit
from lab.net.vmswitch.forwarding import (
    ETHERNET_BYTES,
    concerns,
    is_syn,
    may_forward,
    target_of,
    transport_ports,
    unreachable_reply,
)
from lab.net.vmswitch.guest_addresses import GuestAddresses
from lab.net.vmswitch.io.gateway import Gateway
from lab.net.vmswitch.io.links import GuestPort
from lab.net.vmswitch.io.uplink import Uplink
from lab.net.vmswitch.probes import PROBE_PORTS, answer_to_guest, probe_frame
from lab.net.vmswitch.translation import Translation
from lab.net.vmswitch.vlans import UNTAGGED_PORT, VlanPort
from protocol.errors import BadFrame
from protocol.guest_ports import Forward
from protocol.io.clock import boottime
from protocol.vm_settings.adapters import parse_mac
from protocol.vm_switch import Attach, Plug, mac_address

if TYPE_CHECKING:
    from lab.net.vmswitch.io.network import Segment

IDLE_TIMEOUT_S = 60.0
"""A gateway ends, and with it its clients' connections, when its VM has no worker for this long."""

log = logging.getLogger(__name__)


class AdapterPort(GuestPort):
    """One network adapter. On the loopback fabric, a VM's first has a gateway of its own."""

    def __init__(self, segment: "Segment", address: str, index: int) -> None:
        super().__init__()
        self.mac, self.vlans = b"", UNTAGGED_PORT
        self._segment, self._address, self._has_address = segment, address, index == 0
        self._name = ""
        self._station = Station(address, node="")
        self.addresses = GuestAddresses(address)
        self._own_addresses = {self.addresses.inner, self.addresses.outer} if index == 0 else None
        self._translation = Translation(self.addresses)
        self._probes: dict[int, asyncio.Future[bool]] = {}
        """The probes that await the guest's answer, by their source ports."""

        self._forwards: tuple[Forward, ...] = ()
        self._gateway: tuple[Gateway, Uplink] | None = None
        self._idle_since: float | None = None

    def on_attached(self, attach: Attach) -> None:
        log.info("%r attached on %r at epoch %d", attach.vm, attach.node, attach.epoch)
        self._name, plug, known_mac = attach.vm, attach.plug, self.mac
        self._station = Station(self._address, attach.node, attach.identity)
        try:
            self.vlans = VlanPort(plug.vlan)
            self.mac = (
                bytes.fromhex(parse_mac(plug.mac)) if plug.mac else mac_address(self._address)
            )
        except ValueError as error:
            raise BadFrame(str(error)) from None
        if self.mac != known_mac:
            self._segment.index_ports()
        # The clients of the previous boot must not wait for their timeouts.
        if attach.is_boot or attach.forwards != self._forwards:
            self.close_gateway()
        self._forwards = attach.forwards
        self._segment.register(attach.vm, self._address)
        self._open_gateway()
        self.follow_faults()
        self.addresses.on_attached(is_boot=attach.is_boot)
        self._ask_for_addresses()

    def _ask_for_addresses(self) -> None:
        if self._gateway is not None and self.port.is_open(boottime()):
            self.deliver(self.addresses.questions(self._segment.probe_source, self.mac))

    def on_output(self, payload: bytes) -> None:
        segment, plug = self._segment, self.port.plug
        if target_of(payload) == segment.probe_source:
            self.addresses.on_reply(payload)
            self._send_probe(
                payload, self._station, CLIENTS, partial(self._on_probe_reply, payload)
            )
            return
        admitted = self.vlans.admit(payload) if plug.is_connected else None
        if admitted is None or len(admitted[1]) < ETHERNET_BYTES:
            return
        vlan, frame = admitted
        source = frame[6:12]
        if self._has_address and vlan == plug.vlan.id and dhcp.is_request(frame):
            self.addresses.on_dhcp_request(wants_outer=dhcp.wants_outer_address(frame))
            if reply := dhcp.reply_to(frame, segment.settings(self._address, self._name)):
                self.deliver([reply])
            return
        if self._has_address and vlan == plug.vlan.id and dns.is_query(frame, segment.server):
            takes_outer = self.addresses.announced == self.addresses.outer
            look_up = partial(segment.look_up, takes_outer=takes_outer)
            if reply := dns.reply_to(frame, look_up, segment.name_of):
                self.deliver([reply])
            return
        if source != self.mac and not plug.may_spoof:
            return
        is_for_others = segment.forward_to_guests(frame, self, vlan)
        # A foreign source address would divert the traffic of one of the lab's hosts.
        if is_for_others and source == self.mac and not (vlan or plug.segment):
            self._send_beyond_guests(frame)

    def _send_beyond_guests(self, frame: bytes) -> None:
        segment = self._segment
        if segment.is_outer_frame(frame):
            return
        if not may_forward(frame, self.mac, segment.guest_subnet):
            # Without an answer, a program that tries the internet would wait for its timeout.
            if reply := unreachable_reply(frame, segment.server):
                self.deliver([reply])
        elif self._gateway is None:
            if segment.uplink is not None:
                self._send_to_clients(frame, segment.uplink)
        elif syn := self._translation.take_retry(frame):
            self._deliver_through_faults(syn, syn, CLIENTS)
        else:
            self._send_to_clients(self._translation.to_gateway(frame), self._gateway[1])

    async def probe(self, port: int) -> bool:
        """Return whether the guest now accepts connections to `port`. Cancel it on a timeout.

        The frames cross the node's link, but no fault between VMs. The program sees no connection.
        """
        if not self.is_open_to_clients or not self.port.is_open(boottime()):
            return False
        for address in self.addresses.reachable:
            if await self._probe_address(address, port):
                return True
        return False

    async def _probe_address(self, address: IPv4Address, port: int) -> bool:
        source_port = secrets.choice(PROBE_PORTS)
        answer: asyncio.Future[bool] = asyncio.get_running_loop().create_future()
        self._probes[source_port] = answer
        syn = probe_frame(
            source=(self._segment.probe_source, source_port),
            destination=(address, port),
            destination_mac=self.mac,
        )
        try:
            self._send_probe(syn, CLIENTS, self._station, partial(self.deliver, [syn]))
            return await answer
        finally:
            self._probes.pop(source_port, None)

    def _send_probe(
        self, frame: bytes, sender: Station, receiver: Station, arrive: Callable[[], None]
    ) -> None:
        transit = Transit(
            frame=frame,
            sender=sender,
            receiver=receiver,
            arrive=arrive,
            network=self._network_towards(CLIENTS),
            is_evidence=False,
            is_probe=True,
        )
        self._segment.faults.send(transit)

    def _on_probe_reply(self, frame: bytes) -> None:
        if reply := answer_to_guest(frame):
            self.deliver([reply])
        ports = transport_ports(frame)
        if ports and (answer := self._probes.get(ports[1])) and not answer.done():
            answer.set_result(is_syn(frame))

    def forget_traffic(self) -> None:
        super().forget_traffic()
        if self._gateway is not None:
            self.close_gateway()
            self._open_gateway()

    @property
    def is_open_to_clients(self) -> bool:
        return self._gateway is None or self._gateway[0].is_listening()

    @property
    def forwarded_ports(self) -> tuple[int, ...]:
        """The ports that only the gateway has, because the guest has another number for them."""
        return tuple(port.client for port in self._forwards if port.client != port.guest)

    def _send_to_clients(self, frame: bytes, uplink: Uplink) -> None:
        faults = self._segment.faults
        if faults.is_clean:
            uplink.send(frame)
        else:
            transit = Transit(
                frame=frame,
                sender=self._station,
                receiver=CLIENTS,
                arrive=partial(uplink.send, frame),
                network=self._network_towards(CLIENTS),
            )
            faults.send(transit)

    def _network_towards(self, other: Station) -> str:
        if other.is_client and self._segment.is_in_container:
            return ""  # the frame meets its node's faults in the tunnel
        return self.port.plug.segment.removeprefix("network/") or self._segment.name

    def receive(self, frame: bytes, sender: "AdapterPort | None" = None, vlan: int = 0) -> bool:
        """Deliver a frame of another guest or of the clients, if it may pass. Return whether."""
        plug = self.port.plug
        segment, source = (
            (sender.port.plug.segment, sender.vlans) if sender else ("", UNTAGGED_PORT)
        )
        if sender is self or not plug.is_connected or plug.segment != segment:
            return False
        emitted = self.vlans.emit(vlan, frame, source)
        if emitted is None:
            return False
        if self._segment.faults.is_clean:
            self.deliver([emitted])
        else:
            self._deliver_through_faults(frame, emitted, sender._station if sender else CLIENTS)
        return True

    def _deliver_through_faults(self, frame: bytes, emitted: bytes, sender: Station) -> None:
        """The faults see `frame`. The guest gets `emitted`, which may have a VLAN tag."""
        plug = self.port.plug
        transit = Transit(
            frame=frame,
            sender=sender,
            receiver=self._station,
            arrive=partial(self._deliver_unless_replugged, emitted, plug),
            network=self._network_towards(sender),
            tunnel_network=self._segment.name,
            is_evidence=self.link_count > 0 and concerns(frame, self._own_addresses),
        )
        self._segment.faults.send(transit)

    def _deliver_unless_replugged(self, frame: bytes, plug: Plug) -> None:
        if self.port.plug == plug:
            self.deliver([frame])

    @property
    def _is_plugged_to_gateway(self) -> bool:
        plug = self.port.plug
        return plug.is_connected and not plug.segment and not plug.vlan.id

    def follow_faults(self) -> None:
        """Keep the gateway from accepting connections that the guest could not accept."""
        if self._gateway is not None:
            gateway = self._gateway[0]
            gateway.take_attempted_ports()  # they have met the earlier faults
            gateway.silence(self._unreachable_ports())

    def count_failed_connects(self) -> None:
        """Count a connect to a silent port as a hit of the fault that it would have met."""
        if self._gateway is not None and self._is_plugged_to_gateway:
            for port in self._gateway[0].take_attempted_ports():
                if transit := self._dropped_handshake(port):
                    self._segment.faults.send(transit)

    def _unreachable_ports(self) -> set[int]:
        ports = {forward.guest for forward in self._forwards}
        if not self._is_plugged_to_gateway:
            return ports
        return (
            set() if self._segment.faults.is_clean else set(filter(self._dropped_handshake, ports))
        )

    def _dropped_handshake(self, port: int) -> Transit | None:
        """Return the SYN to a port of the guest, or else its answer, if the faults drop that."""
        syn = probe_frame(
            source=(self._segment.server, 0),
            destination=(self.addresses.inner, port),
            destination_mac=self.mac,
        )
        for sender, receiver in ((CLIENTS, self._station), (self._station, CLIENTS)):
            transit = Transit(
                frame=syn,  # a fault matches a port at either end
                sender=sender,
                receiver=receiver,
                arrive=lambda: None,
                network=self._network_towards(CLIENTS),
                is_evidence=self.link_count > 0,
            )
            if self._segment.faults.drops_all(transit):
                return transit
        return None

    def _from_gateway(self, gateway: Gateway, frames: list[bytes]) -> None:
        screened = gateway.screen(frames)
        if not self._is_plugged_to_gateway:
            return
        translated = [self._translation.to_guest(frame) for frame in screened]
        if self._segment.faults.is_clean:
            self.deliver(translated)
        else:
            for frame in translated:
                self._deliver_through_faults(frame, frame, CLIENTS)

    def deliver(self, frames: list[bytes]) -> None:
        for frame in frames:
            self.offer(frame)
        self.flush()

    def maintain(self, now: float) -> None:
        """Replace a gateway that has exited, and end one that has been idle for too long."""
        if self._gateway is not None and (problem := self._gateway[0].failure()):
            log.error("the gateway of %r has exited: %s", self._name, problem)
            self.close_gateway()
        if self.link_count:
            self._idle_since = None
            self._open_gateway()
            self._ask_for_addresses()
        elif self._idle_since is None:
            self._idle_since = now
        elif now > self._idle_since + IDLE_TIMEOUT_S:
            self.close_gateway()

    def _open_gateway(self) -> None:
        if self._gateway is None and self._has_address and self._segment.is_forwarded:
            try:
                gateway = Gateway(self._address, self._forwards, self._unreachable_ports())
            except OSError as error:
                log.error("cannot start the gateway of %r: %s", self._name, error)
            else:
                uplink = Uplink(gateway.frames, partial(self._from_gateway, gateway))
                self._gateway = gateway, uplink
                self._translation = Translation(self.addresses)

    def close_gateway(self) -> None:
        if self._gateway is not None:
            gateway, uplink = self._gateway
            self._gateway = None
            uplink.close()
            gateway.close()
