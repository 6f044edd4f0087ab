"""The login state machine of one connection: authentication and parameter negotiation.

See RFC 7143 section 6.3. It answers one request at a time and knows no other session. The caller
handles session reinstatement and the session limit.
"""

import enum
from dataclasses import dataclass

from protocol.iscsi.chap import (
    ALGORITHM,
    Challenge,
    Credentials,
    check,
    prove,
    read_challenge,
)
from protocol.iscsi.errors import BadChap, IscsiError
from protocol.iscsi.names import normalize_name
from protocol.iscsi.negotiation import Negotiation, SessionParameters
from protocol.iscsi.requests import LoginRequest
from protocol.iscsi.responses import LoginResponse, LoginStatus
from protocol.iscsi.serial import after
from protocol.iscsi.text import TextCollector, unique_pairs, write_text
from san.config import PORTAL_GROUP, TargetConfig

SECURITY, OPERATIONAL, FULL_FEATURE = 0, 1, 3
# Mutual CHAP plus 64 KiB of text in 8 KiB segments needs half of this.
REQUESTS_MAX = 32


class LoginRefused(Exception):
    """The login fails with this status. The message goes to the log."""

    def __init__(self, status: LoginStatus, message: str) -> None:
        super().__init__(message)
        self.status = status


class AuthState(enum.Enum):
    """Progress of the initiator's authentication."""

    NOT_BEGUN = "no method has been chosen"
    CHAP_CHOSEN = "waiting for the algorithm"
    CHALLENGED = "waiting for the response"
    DONE = "authenticated, or no authentication is required"


@dataclass(frozen=True, slots=True)
class LoginResult:
    """The result of a successful login. `target` is empty for a discovery session."""

    initiator: str
    isid: bytes
    cid: int
    target: str
    agreed: SessionParameters
    exp_cmd_sn: int

    @property
    def is_discovery(self) -> bool:
        return not self.target


@dataclass(frozen=True, slots=True)
class LoginStep:
    """The response to one request, with the result or failure if it was the last."""

    response: LoginResponse
    result: LoginResult | None = None
    failure: str = ""


class Login:
    """One login. Call `step` with each request until it returns a result or a failure."""

    def __init__(self, config: TargetConfig, challenge: bytes) -> None:
        self._config = config
        self._challenge = Challenge(challenge[0], challenge[1:])
        self._negotiation = Negotiation(config.preferences)
        self._collector = TextCollector()
        self._first: LoginRequest | None = None
        self._identity: dict[str, str] = {}
        self._stage: int | None = None
        self._auth_state = AuthState.DONE if config.chap is None else AuthState.NOT_BEGUN
        self._requests = 0
        self._stat_sn = 0

    def step(self, request: LoginRequest) -> LoginStep:
        try:
            return self._step(request)
        except LoginRefused as refused:
            return self.refuse(request, refused.status, str(refused))
        except BadChap as error:
            return self.refuse(request, LoginStatus.AUTHENTICATION_FAILED, error.message)
        except IscsiError as error:
            return self.refuse(request, LoginStatus.INITIATOR_ERROR, error.message)

    def refuse(self, request: LoginRequest, status: LoginStatus, message: str) -> LoginStep:
        """Fail the login with `status`. The caller may also use this for its own checks."""
        response = self._response(request, request.csg, 0, False, b"", status)
        return LoginStep(response, failure=message)

    def _step(self, request: LoginRequest) -> LoginStep:
        self._check_header(request)
        pairs = self._collector.add(request.data, request.more)
        if pairs is None:
            return LoginStep(self._response(request, request.csg, 0, False, b""))
        replies: list[tuple[str, str]] = []
        if not self._identity:
            replies += self._identify(pairs)
        if request.csg == SECURITY:
            replies += self._authenticate(pairs)
        else:
            if self._auth_state is not AuthState.DONE:
                raise LoginRefused(
                    LoginStatus.AUTHENTICATION_FAILED,
                    "the initiator skipped CHAP, which is required",
                )
            replies += self._negotiation.take([pair for pair in pairs if pair[0] != "AuthMethod"])
            replies += self._negotiation.declare()
        ready = self._auth_state is AuthState.DONE or request.csg == OPERATIONAL
        transit = request.transit and ready
        response = self._response(
            request, request.csg, request.nsg if transit else 0, transit, write_text(replies)
        )
        if not transit:
            return LoginStep(response)
        self._stage = request.nsg
        return LoginStep(response, self._result() if request.nsg == FULL_FEATURE else None)

    def _check_header(self, request: LoginRequest) -> None:
        """Validate the request's header."""
        self._requests += 1
        if self._requests > REQUESTS_MAX:
            raise LoginRefused(LoginStatus.INITIATOR_ERROR, "too many login requests")
        if request.version_min > 0:
            raise LoginRefused(
                LoginStatus.UNSUPPORTED_VERSION,
                f"unsupported version {request.version_min}: expected 0",
            )
        first = self._first
        if first is None:
            self._first = first = request
            self._stage = request.csg
        if (request.isid, request.cid, request.tsih) != (first.isid, first.cid, first.tsih):
            raise LoginRefused(
                LoginStatus.INITIATOR_ERROR, "the session identity changed during login"
            )
        if request.csg != self._stage or request.csg not in (SECURITY, OPERATIONAL):
            raise LoginRefused(
                LoginStatus.INVALID_DURING_LOGIN, f"unexpected login stage {request.csg}"
            )
        if request.transit and (
            request.more or request.nsg <= request.csg or request.nsg not in (1, 3)
        ):
            raise LoginRefused(
                LoginStatus.INITIATOR_ERROR, f"invalid transition to stage {request.nsg}"
            )

    def _identify(self, pairs: list[tuple[str, str]]) -> list[tuple[str, str]]:
        """Read the initiator, session type and target from the first request's keys."""
        keys = unique_pairs(pairs)
        name = keys.get("InitiatorName")
        if name is None:
            raise LoginRefused(LoginStatus.MISSING_PARAMETER, "InitiatorName is missing")
        kind = keys.get("SessionType", "Normal")
        if kind not in ("Normal", "Discovery"):
            raise LoginRefused(LoginStatus.SESSION_TYPE, f"unsupported session type {kind[:40]!r}")
        target = keys.get("TargetName", "")
        if kind == "Normal" and not target:
            raise LoginRefused(LoginStatus.MISSING_PARAMETER, "TargetName is missing")
        if target and target.lower() != self._config.name:
            raise LoginRefused(LoginStatus.NOT_FOUND, f"unknown target {target[:80]!r}")
        self._identity = {
            "InitiatorName": normalize_name(name),
            "TargetName": target.lower() if kind == "Normal" else "",
        }
        if kind == "Discovery":
            return []
        return [
            ("TargetPortalGroupTag", str(PORTAL_GROUP)),
            ("TargetAlias", self._config.alias),
        ]

    def _authenticate(self, pairs: list[tuple[str, str]]) -> list[tuple[str, str]]:
        """Run one step of the security stage."""
        keys = unique_pairs(pairs)
        chap = self._config.chap
        method = keys.get("AuthMethod")
        if chap is None:
            if method is None:
                return []
            if "None" not in method.split(","):
                raise BadChap(f"AuthMethod={method[:40]}: this target supports only None")
            return [("AuthMethod", "None")]
        match self._auth_state:
            case AuthState.NOT_BEGUN if method is not None:
                if "CHAP" not in method.split(","):
                    raise BadChap(f"AuthMethod={method[:40]}: this target requires CHAP")
                self._auth_state = AuthState.CHAP_CHOSEN
                return [("AuthMethod", "CHAP")]
            case AuthState.CHAP_CHOSEN if "CHAP_A" in keys:
                if ALGORITHM not in keys["CHAP_A"].split(","):
                    raise BadChap(f"CHAP_A={keys['CHAP_A'][:40]}: only 5 (MD5) is supported")
                self._auth_state = AuthState.CHALLENGED
                return [("CHAP_A", ALGORITHM), *self._challenge.pairs()]
            case AuthState.CHALLENGED if "CHAP_R" in keys:
                return self._verify_chap(
                    keys, chap.find_initiator(keys.get("CHAP_N", "")), chap.target
                )
            case AuthState.DONE:
                return []
        raise BadChap(f"unexpected CHAP message: {self._auth_state.value}")

    def _verify_chap(
        self,
        keys: dict[str, str],
        expected: Credentials | None,
        own_credentials: Credentials | None,
    ) -> list[tuple[str, str]]:
        """Verify the initiator's CHAP response, and return the target's if it asks for mutual
        CHAP.
        """
        # Check an unknown name against a dummy secret, so that timing does not reveal it.
        check(self._challenge, expected or Credentials("", bytes(16)), keys)
        if expected is None:
            raise BadChap("unknown CHAP name")
        self._auth_state = AuthState.DONE
        if "CHAP_I" not in keys and "CHAP_C" not in keys:
            return []
        peer_challenge = read_challenge(keys)
        if own_credentials is None:
            raise BadChap("the initiator requests mutual CHAP, but the target has no secret")
        if (
            peer_challenge.value == self._challenge.value
            or own_credentials.secret == expected.secret
        ):
            raise BadChap("mutual CHAP requires a different challenge and secret in each direction")
        return prove(peer_challenge, own_credentials)

    def _result(self) -> LoginResult:
        assert self._first is not None
        return LoginResult(
            self._identity["InitiatorName"],
            self._first.isid,
            self._first.cid,
            self._identity["TargetName"],
            self._negotiation.agreed,
            self._first.cmd_sn,
        )

    def _response(
        self,
        request: LoginRequest,
        csg: int,
        nsg: int,
        transit: bool,
        data: bytes,
        status: LoginStatus = LoginStatus.SUCCESS,
    ) -> LoginResponse:
        # The caller, which tracks the sessions, fills in the TSIH.
        stat_sn, self._stat_sn = self._stat_sn, after(self._stat_sn)
        cmd_sn = request.cmd_sn
        return LoginResponse(
            request.isid,
            request.tsih,
            request.task_tag,
            stat_sn,
            cmd_sn,
            cmd_sn,
            csg,
            nsg,
            transit,
            status=status,
            data=data,
        )
