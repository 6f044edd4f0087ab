"""Protocol errors of an iSCSI peer. Each closes the connection unless documented otherwise."""

from protocol.errors import ProtocolError


class IscsiError(ProtocolError):
    """The peer violated the iSCSI protocol."""


class BadPdu(IscsiError):
    """An invalid header, additional header segment or field."""


class PduTooBig(IscsiError):
    """A data segment exceeds the receiver's declared maximum length."""


class DigestMismatch(IscsiError):
    """The CRC32C of a header or data segment does not match: it was corrupted in transit."""

    def __init__(self, message: str, header: bytes | None = None) -> None:
        super().__init__(message)
        self.header = header
        """The intact header of a PDU with corrupt data, to return in a Reject."""


class BadText(IscsiError):
    """Text that is not a list of key=value pairs, or that exceeds a limit."""


class BadNegotiation(IscsiError):
    """A value that is invalid for its key, or an answer that does not match the offer."""


class BadName(IscsiError):
    """A name that is not a valid iqn., eui. or naa. name."""


class BadChap(IscsiError):
    """The peer failed authentication or violated the CHAP exchange."""
