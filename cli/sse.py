"""An incremental parser for server-sent events."""

from dataclasses import dataclass

LINE_BYTES_MAX = 16 * 1024 * 1024
"""The status is one line, with up to 500 bytes for each VM."""


@dataclass(frozen=True, slots=True)
class ServerEvent:
    """One server-sent event. `id` is empty if the stream gave none."""

    event: str
    id: str
    data: str


class StreamTooLong(ValueError):
    """A line of the stream exceeds LINE_BYTES_MAX."""


class EventReader:
    """Splits one connection's bytes into events, dropping keep-alive comments."""

    def __init__(self) -> None:
        self._buffer = b""
        self._event, self._id = "", ""
        self._data: list[str] = []

    def feed(self, chunk: bytes) -> list[ServerEvent]:
        # Split on LF only, because a CRLF may be divided between two chunks.
        *lines, self._buffer = (self._buffer + chunk).split(b"\n")
        if len(self._buffer) > LINE_BYTES_MAX:
            raise StreamTooLong(f"a line of the event stream exceeds {LINE_BYTES_MAX} bytes")
        events = (
            self._parse_line(line.removesuffix(b"\r").decode(errors="replace")) for line in lines
        )
        return [event for event in events if event is not None]

    def _parse_line(self, line: str) -> ServerEvent | None:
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
                return self._finish_event()
        return None

    def _finish_event(self) -> ServerEvent | None:
        event = ServerEvent(self._event or "message", self._id, "\n".join(self._data))
        has_data = bool(self._data)
        self._event, self._data = "", []
        return event if has_data else None
