"""Parse and validate the SOAP envelope of a WS-Management request (MS-WSMV)."""

import base64
import re
import uuid
from collections.abc import Mapping
from dataclasses import dataclass
from xml.etree.ElementTree import Element, ParseError

from defusedxml import DefusedXmlException
from defusedxml.ElementTree import fromstring

from windows.winrm.faults import FaultKind, WsmanFault, malformed

SHELL = "http://schemas.microsoft.com/wbem/wsman/1/windows/shell"
TRANSFER = "http://schemas.xmlsoap.org/ws/2004/09/transfer"
CONFIG = "http://schemas.microsoft.com/wbem/wsman/1/config"
NAMESPACES = {
    "s": "http://www.w3.org/2003/05/soap-envelope",
    "a": "http://schemas.xmlsoap.org/ws/2004/08/addressing",
    "x": TRANSFER,
    "w": "http://schemas.dmtf.org/wbem/wsman/1/wsman.xsd",
    "rsp": SHELL,
}
CMD_URI = f"{SHELL}/cmd"
POWERSHELL_URI = "http://schemas.microsoft.com/powershell/"
SESSION_CONFIGURATIONS = ("Microsoft.PowerShell", "PowerShell.7")

ENVELOPE_BYTES_MAX = 500 * 1024
"""Windows' default MaxEnvelopeSizekb, which clients assume."""

ENVELOPE_BYTES_MIN = 8192
OPERATION_TIMEOUT_S = 60.0
OPERATION_TIMEOUT_S_MAX = 3600.0
IDLE_TIMEOUT_S = 15 * 60.0
IDLE_TIMEOUT_S_MAX = 2 * 3600.0
HEADER_CHARS_MAX = 512
"""For the values that a response repeats."""

_NUMBER = r"(\d{1,12}(?:\.\d{1,12})?)"
_DURATION = re.compile(
    rf"P(?:0Y)?(?:0M)?(?:{_NUMBER}D)?(?:T(?:{_NUMBER}H)?(?:{_NUMBER}M)?(?:{_NUMBER}S)?)?"
)


@dataclass(frozen=True, slots=True)
class Identify:
    """Ask for the protocol version and the product."""


@dataclass(frozen=True, slots=True)
class GetConfig:
    """Ask for the service's limits."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Create:
    """Open a WinRS shell or, with `creation_data`, a PSRP runspace pool."""

    shell_id: str
    """Empty if the endpoint is to choose one."""

    resource_uri: str
    idle_timeout_s: float
    environment: Mapping[str, str]
    working_directory: str
    creation_data: bytes | None


@dataclass(frozen=True, slots=True, kw_only=True)
class ShellOperation:
    """An operation on an open shell. Ids are GUIDs in upper case."""

    shell_id: str


@dataclass(frozen=True, slots=True, kw_only=True)
class GetShell(ShellOperation):
    """Ask whether the shell is still open."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Delete(ShellOperation):
    """Close the shell and end its processes."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Command(ShellOperation):
    """Start a process, or a pipeline whose first PSRP fragments are the argument."""

    command_id: str
    """Empty if the endpoint is to choose one."""

    command: str
    arguments: tuple[str, ...]
    skip_cmd_shell: bool


@dataclass(frozen=True, slots=True)
class Input:
    """Data for a command or, with an empty `command_id`, for the runspace pool."""

    command_id: str
    data: bytes
    is_last: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class Send(ShellOperation):
    inputs: tuple[Input, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class Receive(ShellOperation):
    """Wait for output of a command or, with an empty `command_id`, of the runspace pool."""

    command_id: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Signal(ShellOperation):
    """Interrupt a command. With `terminate`, the client has no further use for it."""

    command_id: str
    terminate: bool


Operation = Identify | GetConfig | Create | GetShell | Delete | Command | Send | Receive | Signal


@dataclass(frozen=True, slots=True, kw_only=True)
class Envelope:
    """A request whose header has been validated."""

    action: str
    message_id: str
    resource_uri: str
    timeout_s: float
    response_bytes_max: int
    header: Element
    body: Element


def parse_envelope(data: bytes) -> Envelope:
    """Parse a request's XML and header. Raises WsmanFault if either is invalid."""
    try:
        root = fromstring(data, forbid_dtd=True)
    except DefusedXmlException:
        raise malformed("document type declarations and XML entities are not allowed") from None
    except (ParseError, ValueError, LookupError) as exc:
        raise malformed(f"it is not well-formed XML ({str(exc)[:100]})") from None
    body = root.find("s:Body", NAMESPACES)
    if root.tag != f"{{{NAMESPACES['s']}}}Envelope" or body is None:
        raise malformed("expected a SOAP 1.2 Envelope with a Body")
    header = root.find("s:Header", NAMESPACES)
    if header is None:
        header = Element("Header")
    size = _header_value(header, "w:MaxEnvelopeSize") or str(ENVELOPE_BYTES_MAX)
    if not size.isdecimal() or int(size) < ENVELOPE_BYTES_MIN:
        raise malformed(f"MaxEnvelopeSize is {size!r}: expected at least {ENVELOPE_BYTES_MIN}")
    timeout_s = parse_duration(_header_value(header, "w:OperationTimeout"), OPERATION_TIMEOUT_S)
    return Envelope(
        action=_header_value(header, "a:Action"),
        message_id=_header_value(header, "a:MessageID"),
        resource_uri=_header_value(header, "w:ResourceURI"),
        timeout_s=min(timeout_s, OPERATION_TIMEOUT_S_MAX),
        response_bytes_max=min(int(size), ENVELOPE_BYTES_MAX),
        header=header,
        body=body,
    )


def parse_operation(envelope: Envelope) -> Operation:
    """Return what the request asks for. Raises WsmanFault if that is invalid or not offered."""
    body, uri = envelope.body, envelope.resource_uri
    if body.find("{*}Identify") is not None:
        return Identify()
    if not (envelope.action and envelope.message_id and uri):
        raise malformed("the header needs an Action, a MessageID and a ResourceURI")
    namespace, _, verb = envelope.action.rpartition("/")
    if (namespace, verb, uri) == (TRANSFER, "Get", CONFIG):
        return GetConfig()
    if not uri.lower().startswith((SHELL, POWERSHELL_URI)):
        raise WsmanFault(
            FaultKind.UNKNOWN_RESOURCE,
            f"this endpoint offers only shells, not {uri}: to query WMI, run Get-CimInstance in "
            "a shell",
        )
    if (namespace, verb) == (TRANSFER, "Create"):
        return _create(uri, _child(body, "rsp:Shell"))
    if (namespace, verb) == (TRANSFER, "Get"):
        return GetShell(shell_id=_shell_id(envelope))
    if (namespace, verb) == (TRANSFER, "Delete"):
        return Delete(shell_id=_shell_id(envelope))
    if (namespace, verb) == (SHELL, "Command"):
        return _command(envelope)
    if (namespace, verb) == (SHELL, "Send"):
        inputs = tuple(map(_input, _child(body, "rsp:Send").iterfind("rsp:Stream", NAMESPACES)))
        return Send(shell_id=_shell_id(envelope), inputs=inputs)
    if (namespace, verb) == (SHELL, "Receive"):
        stream = _child(body, "rsp:Receive/rsp:DesiredStream")
        return Receive(shell_id=_shell_id(envelope), command_id=_guid(stream.get("CommandId")))
    if (namespace, verb) == (SHELL, "Signal"):
        signal = _child(body, "rsp:Signal")
        return Signal(
            shell_id=_shell_id(envelope),
            command_id=_guid(signal.get("CommandId")),
            terminate=_text(_child(signal, "rsp:Code")).lower().endswith("/terminate"),
        )
    raise WsmanFault(
        FaultKind.UNSUPPORTED,
        f"the action {envelope.action} is not supported: shells cannot be listed, disconnected or "
        "reconnected",
    )


def parse_duration(text: str, default_s: float) -> float:
    """Return the seconds of an XML duration such as PT1M30.5S, or the default if it is empty."""
    if not text:
        return default_s
    match = _DURATION.fullmatch(text)
    if match is None or not any(match.groups()):
        raise malformed(f"invalid duration {text[:40]!r}: expected a value such as PT60S")
    units_s = (86400, 3600, 60, 1)
    return sum(float(n or 0) * unit_s for n, unit_s in zip(match.groups(), units_s, strict=True))


def decode_base64(text: str) -> bytes:
    try:
        return base64.b64decode("".join(text.split()), validate=True)
    except ValueError:
        raise malformed("a stream or an argument is not valid Base64") from None


def _create(uri: str, shell: Element) -> Create:
    creation_data = None
    if uri.lower() != CMD_URI:
        known = [f"{POWERSHELL_URI}{name}".lower() for name in SESSION_CONFIGURATIONS]
        if uri.lower() not in known:
            raise WsmanFault(
                FaultKind.UNKNOWN_RESOURCE,
                f"there is no session configuration {uri.rpartition('/')[2]!r}: use "
                f"{' or '.join(SESSION_CONFIGURATIONS)}",
            )
        creation_data = decode_base64(_text(_child(shell, "{*}creationXml")))
    environment = {
        variable.get("Name", ""): variable.text or ""
        for variable in shell.iterfind("rsp:Environment/rsp:Variable", NAMESPACES)
    }
    if any(not name or "=" in name for name in environment):
        raise malformed("the name of an environment variable is empty or contains '='")
    idle_s = parse_duration(_text(shell.find("rsp:IdleTimeOut", NAMESPACES)), IDLE_TIMEOUT_S)
    return Create(
        shell_id=_guid(shell.get("ShellId")),
        resource_uri=uri,
        idle_timeout_s=min(idle_s or IDLE_TIMEOUT_S, IDLE_TIMEOUT_S_MAX),
        environment=environment,
        working_directory=_text(shell.find("rsp:WorkingDirectory", NAMESPACES)),
        creation_data=creation_data,
    )


def _command(envelope: Envelope) -> Command:
    line = _child(envelope.body, "rsp:CommandLine")
    skip = envelope.header.find("w:OptionSet/w:Option[@Name='WINRS_SKIP_CMD_SHELL']", NAMESPACES)
    return Command(
        shell_id=_shell_id(envelope),
        command_id=_guid(line.get("CommandId")),
        command=_text(line.find("rsp:Command", NAMESPACES)),
        arguments=tuple(map(_text, line.iterfind("rsp:Arguments", NAMESPACES))),
        skip_cmd_shell=_is_true(_text(skip)),
    )


def _input(stream: Element) -> Input:
    data = decode_base64(_text(stream))
    return Input(_guid(stream.get("CommandId")), data, _is_true(stream.get("End", "")))


def _shell_id(envelope: Envelope) -> str:
    selector = envelope.header.find("w:SelectorSet/w:Selector[@Name='ShellId']", NAMESPACES)
    if not _text(selector):
        raise malformed("the header has no ShellId selector")
    return _guid(_text(selector))


def _guid(text: str | None) -> str:
    try:
        return str(uuid.UUID(text)).upper() if text else ""
    except ValueError:
        raise malformed(f"the id {str(text)[:40]!r} is not a GUID") from None


def _header_value(header: Element, path: str) -> str:
    value = _text(header.find(path, NAMESPACES))
    if len(value) > HEADER_CHARS_MAX:
        raise malformed(f"{_local_name(path)} has more than {HEADER_CHARS_MAX} characters")
    return value


def _child(parent: Element, path: str) -> Element:
    child = parent.find(path, NAMESPACES)
    if child is None:
        raise malformed(f"the element {_local_name(path)} is missing")
    return child


def _local_name(path: str) -> str:
    return re.split("[:}]", path)[-1]


def _text(element: Element | None) -> str:
    return "" if element is None else (element.text or "").strip()


def _is_true(text: str) -> bool:
    return text.lower() in ("true", "1")
