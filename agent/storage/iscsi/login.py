"""The login phase: security negotiation with optional CHAP, then the operational keys."""

from dataclasses import dataclass, field

from agent.storage.iscsi.errors import LoginRefused
from protocol.iscsi.chap import ALGORITHM, Challenge, Credentials, check, prove, read_challenge
from protocol.iscsi.errors import BadChap, BadNegotiation
from protocol.iscsi.negotiation import Negotiation, Preferences, SessionParameters
from protocol.iscsi.requests import LoginRequest
from protocol.iscsi.responses import LoginResponse, LoginStatus
from protocol.iscsi.serial import after
from protocol.iscsi.text import TextCollector, unique_pairs, write_text

SECURITY, OPERATIONAL, FULL_FEATURE = 0, 1, 3
STEPS_MAX = 20
FIRST_CMD_SN = 1
_SEGMENT_BYTES = 8192
_REASONS = {
    LoginStatus.AUTHENTICATION_FAILED: "the CHAP name or secret is wrong or missing",
    LoginStatus.FORBIDDEN: "this initiator is not authorised",
    LoginStatus.NOT_FOUND: "no target has this name",
    LoginStatus.TOO_MANY_CONNECTIONS: "too many connections",
    LoginStatus.UNAVAILABLE: "the target is temporarily unavailable",
    LoginStatus.OUT_OF_RESOURCES: "the target is out of resources",
}


def random_isid(qualifier: bytes) -> bytes:
    """Build an ISID of the `random` type from 5 bytes chosen by the initiator."""
    assert len(qualifier) == 5, qualifier
    return b"\x80" + qualifier


@dataclass(frozen=True, slots=True)
class Identity:
    """Login parameters. Logging in with the `isid` of an existing session replaces that session."""

    initiator: str
    target: str
    isid: bytes
    credentials: Credentials | None = None
    target_credentials: Credentials | None = None
    """The target's credentials for mutual CHAP, checked with `challenge`. Never reuse one."""

    challenge: Challenge | None = None
    offered_params: Preferences = field(default_factory=Preferences)
    is_discovery: bool = False


@dataclass(frozen=True, slots=True)
class LoggedIn:
    """The parameters negotiated for the session."""

    agreed: SessionParameters
    portal_group: int | None
    exp_stat_sn: int
    max_cmd_sn: int


class Login:
    """The login state machine.

    `on_response` returns the next request or the result. It raises `IscsiError` for a protocol
    violation and `LoginRefused` for an explicit refusal.
    """

    def __init__(self, identity: Identity) -> None:
        self._identity = identity
        self._negotiation = Negotiation(identity.offered_params)
        self._texts = TextCollector()
        self._stage = SECURITY
        self._steps = 0
        self._chap = ""
        """The CHAP step that was sent last: method, challenge or proof."""

        self._exp_stat_sn = 0
        self._portal_group: int | None = None
        self._unsent: list[bytes] = []
        """Unsent segments of a text that spans several requests."""

        self._transit = False

    def first_request(self) -> LoginRequest:
        """Return the first login request."""
        identity = self._identity
        pairs = [("InitiatorName", identity.initiator)]
        if identity.is_discovery:
            pairs.append(("SessionType", "Discovery"))
        else:
            pairs += [("SessionType", "Normal"), ("TargetName", identity.target)]
        if identity.credentials is None:
            return self._request([*pairs, ("AuthMethod", "None")], transit=True)
        self._chap = "method"
        return self._request([*pairs, ("AuthMethod", "CHAP")], transit=False)

    def on_response(self, response: LoginResponse) -> LoginRequest | LoggedIn:
        """Handle a login response. Return the next request, or the result once logged in."""
        self._check(response)
        self._exp_stat_sn = after(response.stat_sn)
        pairs = self._texts.add(response.data, response.more)
        if pairs is None:
            return self._request([], transit=False)  # an empty request asks for the rest
        if self._unsent:
            return self._next_segment()
        keys = unique_pairs(pairs)
        if "TargetPortalGroupTag" in keys and keys["TargetPortalGroupTag"].isdigit():
            self._portal_group = int(keys["TargetPortalGroupTag"][:6])
        if self._stage == SECURITY:
            return self._on_security_response(keys, response)
        return self._on_operational_response(pairs, response)

    def _check(self, response: LoginResponse) -> None:
        self._steps += 1
        if response.status:
            raise LoginRefused(_refusal_message(self._identity.target, response.status))
        if self._steps > STEPS_MAX:
            raise BadNegotiation(f"login did not finish within {STEPS_MAX} steps")
        if response.isid != self._identity.isid or response.csg != self._stage:
            raise BadNegotiation("the response belongs to another login or stage")
        if response.transit and response.nsg not in (OPERATIONAL, FULL_FEATURE):
            raise BadNegotiation(f"the target moved to invalid stage {response.nsg}")
        if response.transit and (response.more or self._unsent):
            raise BadNegotiation("the target changed stage before the text was complete")

    def _on_security_response(
        self, keys: dict[str, str], response: LoginResponse
    ) -> LoginRequest | LoggedIn:
        if self._identity.credentials is not None:
            request = self._next_chap_request(keys, self._identity.credentials)
            if request is not None:
                if response.transit:
                    raise BadChap("the target changed stage before this node had authenticated")
                return request
        elif keys.get("AuthMethod", "None") != "None":
            raise LoginRefused("the target requires CHAP, but this node has no secret configured")
        if not response.transit:
            return self._request([], transit=True)
        if response.nsg == FULL_FEATURE:
            return self._result(response)
        self._stage = OPERATIONAL
        return self._request(self._negotiation.offer(), transit=True)

    def _next_chap_request(
        self, keys: dict[str, str], credentials: Credentials
    ) -> LoginRequest | None:
        """Return the next CHAP request, or None when authentication is complete."""
        if self._chap == "method":
            if keys.get("AuthMethod") != "CHAP":
                raise LoginRefused("the target does not support CHAP, which this node requires")
            self._chap = "challenge"
            return self._request([("CHAP_A", ALGORITHM)], transit=False)
        if self._chap == "challenge":
            if keys.get("CHAP_A") != ALGORITHM:
                raise BadChap("the target did not choose MD5, the only algorithm offered")
            challenge = read_challenge(keys)
            own_challenge = self._identity.challenge
            if own_challenge is not None and own_challenge.value == challenge.value:
                raise BadChap("the target reflected this node's own challenge")
            pairs = prove(challenge, credentials)
            if own_challenge is not None and self._identity.target_credentials is not None:
                pairs += own_challenge.pairs()
            self._chap = "proof"
            return self._request(pairs, transit=True)
        if self._chap == "proof":
            own_challenge, target_credentials = (
                self._identity.challenge,
                self._identity.target_credentials,
            )
            if own_challenge is not None and target_credentials is not None:
                check(own_challenge, target_credentials, keys)
            self._chap = "over"
        return None

    def _on_operational_response(
        self, pairs: list[tuple[str, str]], response: LoginResponse
    ) -> LoginRequest | LoggedIn:
        replies = self._negotiation.take(pairs)
        if not response.transit:
            return self._request(replies, transit=True)
        if replies:
            raise BadNegotiation("the target made an offer in its final login response")
        if response.nsg != FULL_FEATURE:
            raise BadNegotiation("the target signalled a transition but stayed in the same stage")
        return self._result(response)

    def _result(self, response: LoginResponse) -> LoggedIn:
        return LoggedIn(
            self._negotiation.agreed, self._portal_group, self._exp_stat_sn, response.max_cmd_sn
        )

    def _request(self, pairs: list[tuple[str, str]], transit: bool) -> LoginRequest:
        text = write_text(pairs)
        self._unsent = [
            text[at : at + _SEGMENT_BYTES] for at in range(0, len(text), _SEGMENT_BYTES)
        ]
        self._transit = transit
        return self._next_segment()

    def _next_segment(self) -> LoginRequest:
        data = self._unsent.pop(0) if self._unsent else b""
        more = bool(self._unsent)
        transit = self._transit and not more
        nsg = 0
        if transit:
            nsg = OPERATIONAL if self._stage == SECURITY else FULL_FEATURE
        return LoginRequest(
            isid=self._identity.isid,
            tsih=0,
            task_tag=0,
            cid=0,
            cmd_sn=FIRST_CMD_SN,
            exp_stat_sn=self._exp_stat_sn,
            csg=self._stage,
            nsg=nsg,
            transit=transit,
            more=more,
            data=data,
        )


def _refusal_message(target: str, status: int) -> str:
    reason = next((text for code, text in _REASONS.items() if code == status), "")
    prefix = f"target {target} refused the login"
    if status >> 8 == 1:
        return f"{prefix}: the target has moved, and redirects are not followed"
    return f"{prefix}: {reason or f'status {status:04x}h'}"
