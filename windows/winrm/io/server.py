"""The endpoint's HTTP server: `POST /wsman`, from authentication to the encrypted response."""

import logging
import weakref

from aiohttp import web

from windows.winrm import encryption, responses
from windows.winrm.faults import FaultKind, WsmanFault
from windows.winrm.io.auth import BASIC_CHALLENGE, REFUSED, ConnectionAuth
from windows.winrm.io.node import Node
from windows.winrm.io.service import Service, guid
from windows.winrm.requests import ENVELOPE_BYTES_MAX, parse_envelope, parse_operation

SOAP = "application/soap+xml"
ALLOW_BASIC = """winrm set winrm/config/service/auth '@{Basic="true"}'"""
ALLOW_UNENCRYPTED = """winrm set winrm/config/service '@{AllowUnencrypted="true"}'"""

log = logging.getLogger(__name__)


class Server:
    """Handles the requests to one node's endpoint."""

    def __init__(self, node: Node, service: Service, password: str) -> None:
        self._node, self._service, self._password = node, service, password
        self._connections = weakref.WeakKeyDictionary[object, ConnectionAuth]()

    def application(self) -> web.Application:
        app = web.Application(client_max_size=encryption.body_bytes_max(ENVELOPE_BYTES_MAX))
        app.router.add_post("/wsman", self._handle)
        return app

    async def _handle(self, request: web.Request) -> web.Response:
        await self._node.until_reachable()
        response = await self._respond(request)
        await self._node.until_reachable()
        return response

    async def _respond(self, request: web.Request) -> web.Response:
        try:
            body = await request.read()
        except web.HTTPRequestEntityTooLarge:
            limit = f"a message may have at most {ENVELOPE_BYTES_MAX} bytes: send it in parts"
            return web.Response(status=413, text=limit)
        except web.RequestPayloadError:
            return web.Response(status=400, text="the request's body is not valid HTTP")
        auth = self._connections.setdefault(
            request.transport or request, ConnectionAuth(self._node.name, self._password)
        )
        authorization = request.headers.get("Authorization", "")
        accepts_credssp = self._node.accepts_credssp()
        accepts_basic = self._node.accepts_basic()
        verdict = auth.check(
            authorization, accepts_credssp=accepts_credssp, accepts_basic=accepts_basic
        )
        headers = [("WWW-Authenticate", challenge) for challenge in verdict.challenges]
        if verdict is REFUSED and accepts_basic:
            headers.append(("WWW-Authenticate", BASIC_CHALLENGE))
        if verdict is REFUSED and accepts_credssp:
            headers.append(("WWW-Authenticate", "CredSSP"))
        if verdict is REFUSED and authorization:
            if not accepts_basic and authorization.lower().startswith("basic "):
                log.warning("refused Basic, which is off: use NTLM, or run %s", ALLOW_BASIC)
            else:
                log.warning("refused a client with invalid credentials")
        if not verdict.is_accepted or not body:  # clients authenticate with an empty request
            return web.Response(status=200 if verdict.is_accepted else 401, headers=headers)
        if request.content_type not in (SOAP, *encryption.MEDIA_TYPES):
            return web.Response(
                status=415, text=f"expected Content-Type {SOAP} or {encryption.ONE_PART}"
            )
        content_type = f"{SOAP};charset=UTF-8"
        if request.content_type == SOAP and not (
            request.secure or self._node.accepts_unencrypted()
        ):
            problem = (
                f"{self._node.name} refuses unencrypted messages: use message encryption or HTTPS, "
                f"or run {ALLOW_UNENCRYPTED} there"
            )
            status, reply = self._fault(WsmanFault(FaultKind.ACCESS_DENIED, problem), "")
        elif request.content_type == SOAP:
            status, reply = await self._process(body, auth)
        else:
            try:
                message = auth.decrypt(body)
            except WsmanFault as fault:
                status, reply = self._fault(fault, "")
            else:
                status, reply = await self._process(message, auth)
                reply, content_type = auth.encrypt(reply)
        headers.append(("Content-Type", content_type))
        return web.Response(status=status, body=reply, headers=headers)

    async def _process(self, message: bytes, auth: ConnectionAuth) -> tuple[int, bytes]:
        """Return the HTTP status and the envelope that answer a message."""
        relates_to = ""
        try:
            envelope = parse_envelope(message)
            relates_to = envelope.message_id
            body = await self._service.execute(
                envelope, parse_operation(envelope), is_delegated=auth.is_delegated
            )
        except WsmanFault as fault:
            return self._fault(fault, relates_to)
        return 200, responses.envelope(f"{envelope.action}Response", guid(), relates_to, body)

    def _fault(self, fault: WsmanFault, relates_to: str) -> tuple[int, bytes]:
        if fault.kind is not FaultKind.TIMED_OUT:
            log.warning("refused a request: %r", str(fault))
        body = responses.fault(fault, self._node.name)
        return fault.http_status, responses.envelope(
            responses.FAULT_ACTION, guid(), relates_to, body
        )
