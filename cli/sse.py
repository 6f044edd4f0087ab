"""An incremental parser for server-sent events."""

from dataclasses import dataclass

LINE_BYTES_MAX = 1024 * 1024


@dataclass(frozen=True, slots=True)
class Heard:
    """One server-sent event. `id` is empty if the stream gave none."""

    event: str
    id: str
    data: str


class StreamTooLong(ValueError):
    """A line of the stream exceeds LINE_BYTES_MAX."""


class EventReader:
    """Splits one connection's bytes into events, dropping keep-alive comments."""

    def __init__(self) -> None:
        self._rest = b""
        self._event, self._id = "", ""
        self._data: list[str] = []

    def feed(self, piece: bytes) -> list[Heard]:
        # Split on LF only, because a CRLF may be divided between two chunks.
        *lines, self._rest = (self._rest + piece).split(b"\n")
        if len(self._rest) > LINE_BYTES_MAX:
            raise StreamTooLong(f"a line of the event stream exceeds {LINE_BYTES_MAX} bytes")
        heard = (self._line(line.removesuffix(b"\r").decode(errors="replace")) for line in lines)
        return [event for event in heard if event is not None]

    def _line(self, line: str) -> Heard | None:
        name, _, value = line.partition(":")
        value = value.removeprefix(" ")
        match name:
            case "event":
                self._event = value
            case "id":
                self._id = value
            case "data":
                self._data.append(value)
            case "" if not line:
                return self._end()
        return None

    def _end(self) -> Heard | None:
        event = Heard(self._event or "message", self._id, "\n".join(self._data))
        told = bool(self._data)
        self._event, self._data = "", []
        return event if told else None
