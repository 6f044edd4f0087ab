"""The I_T nexus: the pair of an initiator port and a target port."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Nexus:
    """The initiator's name, its session's ISID (12 hex digits) and the target `port`."""

    initiator: str
    isid: str = "000000000000"
    port: int = 1

    @property
    def transport_id(self) -> str:
        """The initiator port name in iSCSI format."""
        return f"{self.initiator},i,0x{self.isid}"


def parse_nexus(transport_id: str, port: int) -> Nexus | None:
    """Return the nexus of an initiator port, or None if the name is not an iSCSI port name."""
    name, comma, isid = transport_id.rpartition(",i,0x")
    digits = isid.lower()
    if not comma or not name or len(digits) != 12 or set(digits) - set("0123456789abcdef"):
        return None
    return Nexus(name, digits, port)
