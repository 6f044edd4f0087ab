"""The handshake that opens every TCP connection between programs with a cluster secret."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class AuthHello:
    """The initiator's name and random challenge.

    `tag` can be replayed and admits nobody. It identifies a wrong secret before the acceptor has
    sent anything that depends on its own.
    """

    name: str
    nonce: bytes
    tag: bytes


@dataclass(frozen=True, slots=True)
class AuthChallenge:
    """The acceptor's random challenge, and its proof of the secret over both nonces."""

    nonce: bytes
    proof: bytes


@dataclass(frozen=True, slots=True)
class AuthProof:
    """The initiator's proof of the secret over both nonces. All later frames carry a tag."""

    proof: bytes


@dataclass(frozen=True, slots=True)
class AuthRefused:
    """The acceptor closes the connection, because the secrets differ or only one side has one."""

    has_secret: bool
