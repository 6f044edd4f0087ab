"""Build the SOAP envelopes of responses and faults."""

import base64
import re
from xml.sax.saxutils import escape, quoteattr

from windows.winrm.faults import WsmanFault
from windows.winrm.output import Batch
from windows.winrm.requests import CONFIG, ENVELOPE_BYTES_MAX, NAMESPACES, SHELL, Create

FAULT_ACTION = "http://schemas.dmtf.org/wbem/wsman/1/wsman/fault"
ANONYMOUS = f"{NAMESPACES['a']}/role/anonymous"
SEND = "<rsp:SendResponse/>"
SIGNAL = "<rsp:SignalResponse/>"
RECEIVE_OVERHEAD_BYTES = 4096
"""At least the size of a Receive response without streams."""

_DECLARATIONS = " ".join(f'xmlns:{prefix}="{uri}"' for prefix, uri in NAMESPACES.items())
_NOT_IN_XML = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ud800-\udfff\ufffe\uffff]")


def envelope(action: str, message_id: str, relates_to: str, body: str) -> bytes:
    """Wrap one of this module's bodies. `relates_to` is the MessageID of the request."""
    return (
        f"<s:Envelope {_DECLARATIONS}><s:Header><a:Action>{_text(action)}</a:Action>"
        f"<a:MessageID>uuid:{message_id}</a:MessageID><a:To>{ANONYMOUS}</a:To>"
        f"<a:RelatesTo>{_text(relates_to)}</a:RelatesTo></s:Header>"
        f"<s:Body>{body}</s:Body></s:Envelope>"
    ).encode()


def fault(error: WsmanFault, node: str) -> str:
    kind, message = error.kind, _text(str(error))
    return (
        f"<s:Fault><s:Code><s:Value>s:{'Receiver' if kind.is_receivers else 'Sender'}</s:Value>"
        f"<s:Subcode><s:Value>{kind.subcode}</s:Value></s:Subcode></s:Code>"
        f'<s:Reason><s:Text xml:lang="en-US">{message}</s:Text></s:Reason><s:Detail>'
        '<f:WSManFault xmlns:f="http://schemas.microsoft.com/wbem/wsman/1/wsmanfault" '
        f'Code="{kind.code}" Machine={quoteattr(node)}><f:Message>{message}</f:Message>'
        "</f:WSManFault></s:Detail></s:Fault>"
    )


def identity(version: str) -> str:
    return (
        "<i:IdentifyResponse "
        'xmlns:i="http://schemas.dmtf.org/wbem/wsman/identity/1/wsmanidentity.xsd">'
        f"<i:ProtocolVersion>{NAMESPACES['w']}</i:ProtocolVersion>"
        f"<i:ProductVendor>hvlab</i:ProductVendor><i:ProductVersion>{_text(version)}"
        "</i:ProductVersion></i:IdentifyResponse>"
    )


def config() -> str:
    return (
        f'<cfg:Config xmlns:cfg="{CONFIG}">'
        f"<cfg:MaxEnvelopeSizekb>{ENVELOPE_BYTES_MAX // 1024}</cfg:MaxEnvelopeSizekb></cfg:Config>"
    )


def created(request: Create, url: str) -> str:
    """`request` has the id that the shell was given."""
    return (
        f"<x:ResourceCreated><a:Address>{_text(url)}</a:Address><a:ReferenceParameters>"
        f"<w:ResourceURI>{_text(request.resource_uri)}</w:ResourceURI><w:SelectorSet>"
        f'<w:Selector Name="ShellId">{request.shell_id}</w:Selector></w:SelectorSet>'
        f"</a:ReferenceParameters></x:ResourceCreated>{shell(request)}"
    )


def shell(request: Create) -> str:
    return (
        f"<rsp:Shell><rsp:ShellId>{request.shell_id}</rsp:ShellId>"
        f"<rsp:ResourceUri>{_text(request.resource_uri)}</rsp:ResourceUri>"
        f"<rsp:IdleTimeOut>PT{request.idle_timeout_s:.3f}S</rsp:IdleTimeOut>"
        "<rsp:State>Connected</rsp:State></rsp:Shell>"
    )


def command(command_id: str) -> str:
    return f"<rsp:CommandResponse><rsp:CommandId>{command_id}</rsp:CommandId></rsp:CommandResponse>"


def received(command_id: str, batch: Batch) -> str:
    owner = f' CommandId="{command_id}"' if command_id else ""
    parts = [
        f'<rsp:Stream Name="{stream}"{owner}>{base64.b64encode(data).decode()}</rsp:Stream>'
        for stream, data in batch.chunks
    ]
    if batch.exit_code is not None:
        parts.append(
            f'<rsp:CommandState{owner} State="{SHELL}/CommandState/Done">'
            f"<rsp:ExitCode>{batch.exit_code}</rsp:ExitCode></rsp:CommandState>"
        )
    elif command_id:
        parts.append(f'<rsp:CommandState{owner} State="{SHELL}/CommandState/Running"/>')
    return f"<rsp:ReceiveResponse>{''.join(parts)}</rsp:ReceiveResponse>"


def _text(value: str) -> str:
    return escape(_NOT_IN_XML.sub("?", value))
