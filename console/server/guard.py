"""ASGI middleware that admits a page, file or websocket request only with a valid login."""

import hmac
import html
from urllib.parse import parse_qsl, urlencode

from starlette.datastructures import Headers, MutableHeaders
from starlette.requests import cookie_parser
from starlette.responses import HTMLResponse, RedirectResponse, Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from console.model.access import Access, Tokens, foreign_sender

ACCESS = "hvlab.access"
"""The key of the request's `Access` in the ASGI scope."""

HEADERS = {
    # Vue compiles templates in the browser, and NiceGUI's page has inline scripts.
    "Content-Security-Policy": "default-src 'self'; script-src 'self' 'unsafe-inline' "
    "'unsafe-eval'; style-src 'self' 'unsafe-inline'; img-src 'self' data: blob:; "
    "font-src 'self' data:; frame-ancestors 'none'; base-uri 'none'; form-action 'self'",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
    "X-Frame-Options": "DENY",
}

PAGE = """<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<title>hvlab console</title><link rel="icon" href="data:,">
<style>
:root {{ color-scheme: light dark; font: 15px/1.5 system-ui, sans-serif }}
main {{ max-width: 30rem; margin: 18vh auto; padding: 1.5rem 2rem 2rem; border: 1px solid #8885;
  border-radius: 10px }}
h1 {{ font-size: 1.3rem }}
form {{ display: flex; gap: .6rem; align-items: center }}
input {{ flex: 1; min-width: 0 }}
input, button {{ font: inherit; padding: .35rem .8rem }}
</style>
<main><h1>hvlab console</h1><p role="alert">{message}</p>{form}</main></html>"""
LOGIN_FORM = """<form action="/"><label for="token">Token</label>
<input id="token" name="token" type="password" required autofocus><button>Log in</button></form>"""
REMEDY = "Open the address that hvlab console printed, or enter its token here."


def refusal(status: int, message: str) -> Response:
    page = PAGE.format(message=html.escape(message), form=LOGIN_FORM if status == 401 else "")
    return HTMLResponse(page, status, {"Cache-Control": "no-store"})


class Guard:
    """Checks host, origin and session, and exchanges `?token=` for the session cookie.

    `ticket` is a token that works once. It goes into the command line of the browser that the
    console starts, which other users of the machine can read.
    """

    def __init__(
        self, app: ASGIApp, tokens: Tokens, port: int, public_url: str = "", ticket: str = ""
    ) -> None:
        self._app, self._tokens, self._public_url, self._ticket = app, tokens, public_url, ticket
        # Cookies ignore ports, so each console on this host needs a name of its own.
        self._cookie = f"hvlab-console-{port}-{tokens.cookie(Access.READ_ONLY)[:6]}"

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "lifespan":
            await self._app(scope, receive, send)
            return

        async def send_with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                message.setdefault("headers", [])
                MutableHeaders(scope=message).update(HEADERS)
            await send(message)

        answer = self._check(scope)
        if isinstance(answer, Access):
            # NiceGUI would write X-Forwarded-Prefix into its page.
            kept = [pair for pair in scope["headers"] if not pair[0].startswith(b"x-forwarded-")]
            await self._app({**scope, "headers": kept, ACCESS: answer}, receive, send_with_headers)
        elif scope["type"] == "websocket":
            await send({"type": "websocket.close"})  # before the handshake, this is a 403
        else:
            await answer(scope, receive, send_with_headers)

    def _check(self, scope: Scope) -> Access | Response:
        headers = Headers(scope=scope)
        if reason := foreign_sender(headers, self._public_url):
            return refusal(403, reason)
        query = dict(parse_qsl(scope["query_string"].decode("latin-1")))
        if scope["path"] == "/" and "token" in query:
            return self._log_in(query.pop("token").strip(), query)
        cookie = cookie_parser(headers.get("cookie", "")).get(self._cookie, "")
        return self._tokens.session(cookie) or refusal(401, f"You are not logged in. {REMEDY}")

    def _log_in(self, token: str, query: dict[str, str]) -> Response:
        access = self._tokens.login(token)
        if self._ticket and hmac.compare_digest(self._ticket.encode(), token.encode()):
            access, self._ticket = Access.FULL, ""
        if access is None:
            return refusal(401, f"The token is not valid for this console. {REMEDY}")
        # The redirect takes the token out of the address bar.
        response = RedirectResponse(f"/?{urlencode(query)}".rstrip("?"), 303)
        response.set_cookie(self._cookie, self._tokens.cookie(access), httponly=True)
        response.headers["Cache-Control"] = "no-store"
        return response
