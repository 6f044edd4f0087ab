"""Mutual challenge and response, in one round trip before the initiator's first message.

```text
initiator -> AuthHello      name, nonce
          <- AuthChallenge  nonce, proof     or AuthRefused
          -> AuthProof      proof            followed at once by the first frame with a tag
```

Proofs and session keys depend on both nonces, so nothing from an earlier connection is valid. They
also depend on the role and the service, so nothing can be reflected or used on another port.
"""

import enum
import hmac

from protocol.auth.failures import Problem
from protocol.auth.secret import ClusterSecret, derive
from protocol.auth.session import Session
from protocol.messages import AuthChallenge, AuthHello, AuthProof, AuthRefused, Message

NONCE_BYTES = 16


class Service(enum.Enum):
    """A kind of connection. The value enters its keys."""

    CONTROL = "control"
    MIGRATION = "migration"
    VOLUME = "volume"


class Rejected(Exception):
    """The peer's message or datagram does not authenticate it."""

    def __init__(self, problem: Problem) -> None:
        super().__init__(problem)
        self.problem = problem


class Initiator:
    """The connecting side. Send `hello`, then pass the reply to `finish`."""

    def __init__(self, secret: ClusterSecret, service: Service, name: str, nonce: bytes) -> None:
        self._key = secret.key(service.value)
        self.hello = AuthHello(name, nonce, _hello_tag(self._key, name, nonce))

    def finish(self, reply: Message) -> tuple[AuthProof, Session]:
        """Return the message to send and the session. Raises `Rejected`."""
        if isinstance(reply, AuthRefused):
            raise Rejected(Problem.WRONG_SECRET if reply.has_secret else Problem.PEER_LACKS_SECRET)
        if not isinstance(reply, AuthChallenge):
            raise Rejected(Problem.BAD_PROOF)
        keys = _ConnectionKeys(self._key, self.hello, reply.nonce)
        if not hmac.compare_digest(reply.proof, keys.acceptor_proof):
            raise Rejected(Problem.BAD_PROOF)
        return AuthProof(keys.initiator_proof), Session(keys.initiator_key, keys.acceptor_key)


class Acceptor:
    """The listening side. Send `challenge`, then pass the reply to `finish`."""

    def __init__(
        self, secret: ClusterSecret, service: Service, first: Message, nonce: bytes
    ) -> None:
        """`first` is the peer's first message. Raises `Rejected`."""
        if not isinstance(first, AuthHello):
            raise Rejected(Problem.PEER_LACKS_SECRET)
        key = secret.key(service.value)
        if not hmac.compare_digest(first.tag, _hello_tag(key, first.name, first.nonce)):
            raise Rejected(Problem.WRONG_SECRET)
        self._keys = _ConnectionKeys(key, first, nonce)
        self.challenge = AuthChallenge(nonce, self._keys.acceptor_proof)

    def finish(self, reply: Message) -> Session:
        """Return the session. Raises `Rejected`."""
        keys = self._keys
        if not (
            isinstance(reply, AuthProof) and hmac.compare_digest(reply.proof, keys.initiator_proof)
        ):
            raise Rejected(Problem.BAD_PROOF)
        return Session(keys.acceptor_key, keys.initiator_key)


class _ConnectionKeys:
    def __init__(self, key: bytes, hello: AuthHello, acceptor_nonce: bytes) -> None:
        shared = derive(key, b"connection", hello.name.encode(), hello.nonce, acceptor_nonce)
        self.initiator_proof = derive(shared, b"initiator proof")
        self.acceptor_proof = derive(shared, b"acceptor proof")
        self.initiator_key = derive(shared, b"initiator frames")
        self.acceptor_key = derive(shared, b"acceptor frames")


def _hello_tag(key: bytes, name: str, nonce: bytes) -> bytes:
    return derive(key, b"hello", name.encode(), nonce)
