"""Requests are parsed into operations, and invalid ones into faults that name the problem."""

import pytest

from tests.windows.winrm.envelopes import COMMAND_ID, SHELL_ID, create, envelope
from windows.winrm import requests
from windows.winrm.faults import FaultKind, WsmanFault
from windows.winrm.requests import POWERSHELL_URI, parse_duration, parse_envelope, parse_operation


def parse(data):
    return parse_operation(parse_envelope(data))


def test_create_takes_environment_directory_and_idle_timeout():
    request = parse(
        create(
            '<rsp:Environment><rsp:Variable Name="A">x &amp; y </rsp:Variable></rsp:Environment>'
            "<rsp:WorkingDirectory>C:\\</rsp:WorkingDirectory>"
            "<rsp:IdleTimeOut>PT1M30S</rsp:IdleTimeOut>"
        )
    )

    assert request.environment == {"A": "x & y "}
    assert (request.working_directory, request.idle_timeout_s) == ("C:\\", 90)
    assert request.creation_data is None


@pytest.mark.parametrize(
    ("asked", "granted_s"),
    [("", 900), ("PT0S", 900), ("P30D", 7200), ("P0Y0M0DT0H0M2.500S", 2.5)],
)
def test_every_shell_has_a_bounded_idle_timeout(asked, granted_s):
    request = parse(create(f"<rsp:IdleTimeOut>{asked}</rsp:IdleTimeOut>"))

    assert request.idle_timeout_s == granted_s


def test_ids_are_case_insensitive():
    body = (
        f'<rsp:Send><rsp:Stream CommandId="{COMMAND_ID.lower()}" End="True">aG\nk=</rsp:Stream>'
        "</rsp:Send>"
    )

    assert parse(envelope("Send", body, shell=SHELL_ID.lower())) == requests.Send(
        shell_id=SHELL_ID, inputs=(requests.Input(COMMAND_ID, b"hi", True),)
    )


def test_utf16_message_is_understood():
    data = envelope("Delete").decode().encode("utf-16")

    assert parse(data) == requests.Delete(shell_id=SHELL_ID)


MALFORMED = [
    (b"", "well-formed"),
    (b"\xff\x00garbage", "well-formed"),
    (envelope("Delete")[:-5], "well-formed"),
    (b'<?xml version="1.0" encoding="nope"?><a/>', "well-formed"),
    (b"<a>" * 50_000 + b"</a>" * 50_000, "SOAP 1.2"),
    (b'<!DOCTYPE a [<!ENTITY x "y">]>' + envelope("Delete", "&x;"), "entities"),
    (b'<!DOCTYPE a SYSTEM "absent.dtd">' + envelope("Delete"), "entities"),
    ('<!DOCTYPE a [<!ENTITY x "y">]><a/>'.encode("utf-16"), "entities"),
    (envelope("Delete", shell=""), "ShellId"),
    (envelope("Delete", shell="../x"), "'../x' is not a GUID"),
    (envelope("Delete", uri=""), "ResourceURI"),
    (envelope("Delete", uri="x" * 600), "ResourceURI has more than"),
    (envelope("Delete", header="<w:OperationTimeout>60</w:OperationTimeout>"), "PT60S"),
    (envelope("Delete", header="<w:MaxEnvelopeSize>-1</w:MaxEnvelopeSize>"), "8192"),
    (envelope("Receive"), "DesiredStream"),
    (envelope("Send", "<rsp:Send><rsp:Stream>é!</rsp:Stream></rsp:Send>"), "Base64"),
    (create(uri=f"{POWERSHELL_URI}Microsoft.PowerShell"), "creationXml"),
    (create('<rsp:Environment><rsp:Variable Name="a=b"/></rsp:Environment>'), "variable"),
]


@pytest.mark.parametrize(("data", "named"), MALFORMED, ids=range(len(MALFORMED)))
def test_malformed_message_is_refused(data, named):
    with pytest.raises(WsmanFault) as raised:
        parse(data)

    assert (raised.value.kind, raised.value.http_status) == (FaultKind.MALFORMED, 400)
    assert named in str(raised.value)


@pytest.mark.parametrize(
    ("data", "kind", "named"),
    [
        (envelope("Disconnect"), FaultKind.UNSUPPORTED, "Disconnect"),
        (envelope("Get", uri="wmi/root/cimv2/*"), FaultKind.UNKNOWN_RESOURCE, "Get-CimInstance"),
        (create(uri=f"{POWERSHELL_URI}JEA"), FaultKind.UNKNOWN_RESOURCE, "'JEA'"),
    ],
    ids=["action", "resource", "configuration"],
)
def test_unsupported_request_is_named_in_the_fault(data, kind, named):
    with pytest.raises(WsmanFault, match=named) as raised:
        parse(data)

    assert raised.value.kind is kind


@pytest.mark.parametrize("text", ["P", "PT", "PT-1S", "PTnanS", "PT1e9S"])
def test_invalid_duration_is_refused(text):
    with pytest.raises(WsmanFault, match="duration"):
        parse_duration(text, 1.0)
