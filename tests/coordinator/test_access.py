"""Who may call the API."""

import pytest

from coordinator import access
from coordinator.access import Tokens, Verdict, authorize
from tests.mutants import instead

TOKENS = Tokens(full="full-secret", read_only="read-secret")
CASES = [
    # method, Authorization, is the owner, verdict
    ("POST", "", True, Verdict.ALLOWED),
    ("POST", "Bearer of-another-lab", True, Verdict.ALLOWED),
    ("POST", "Bearer read-secret", True, Verdict.READ_ONLY),
    ("GET", "", False, Verdict.NO_TOKEN),
    ("GET", "Bearer ", False, Verdict.NO_TOKEN),
    ("GET", "Basic full-secret", False, Verdict.NO_TOKEN),
    ("GET", "Bearer full-secre", False, Verdict.WRONG_TOKEN),
    ("GET", "Bearer FULL-SECRET", False, Verdict.WRONG_TOKEN),
    ("GET", "Bearer caf\xe9\udcff", False, Verdict.WRONG_TOKEN),
    ("DELETE", "Bearer full-secret", False, Verdict.ALLOWED),
    ("POST", "bearer  full-secret ", False, Verdict.ALLOWED),
    ("GET", "Bearer read-secret", False, Verdict.ALLOWED),
    ("HEAD", "Bearer read-secret", False, Verdict.ALLOWED),
    *(
        (method, "Bearer read-secret", False, Verdict.READ_ONLY)
        for method in ("POST", "PUT", "PATCH", "DELETE")
    ),
]


def wrong_verdicts():
    return [
        (method, header, is_owner)
        for method, header, is_owner, verdict in CASES
        if authorize(TOKENS, method, header, is_owner.__bool__) is not verdict
    ]


def test_authorization_by_token_method_and_owner():
    assert wrong_verdicts() == []


@pytest.mark.parametrize(
    ("name", "mutant"),
    [
        ("READ_METHODS", {"GET", "HEAD", "POST"}),
        ("_matches", lambda given, token: bool(given) and token.startswith(given)),
    ],
)
def test_mutant_is_caught(name, mutant):
    with instead(access, name, lambda _: mutant):
        assert wrong_verdicts()


@pytest.mark.parametrize("tokens", [Tokens(full="a"), Tokens(read_only="a")])
def test_unset_token_does_not_match_a_missing_one(tokens):
    assert authorize(tokens, "GET", "Bearer ", lambda: False) is Verdict.NO_TOKEN


def test_repr_hides_the_tokens():
    assert "secret" not in repr(TOKENS)


@pytest.mark.parametrize(
    ("issuer", "method", "node", "verdict"),
    [
        ("full-secret", "POST", "node1", Verdict.ALLOWED),
        ("full-secret", "GET", "", Verdict.ALLOWED),
        ("full-secret", "POST", "node2", Verdict.READ_ONLY),
        ("full-secret", "POST", "", Verdict.READ_ONLY),
        ("read-secret", "POST", "node1", Verdict.WRONG_TOKEN),
    ],
)
def test_a_nodes_token_changes_only_that_node(issuer, method, node, verdict):
    header = f"Bearer {access.node_token(issuer, 'node1')}"

    assert authorize(TOKENS, method, header, lambda: False, node) is verdict


def test_no_node_token_is_valid_without_a_full_token():
    header = f"Bearer {access.node_token('', 'node1')}"

    assert authorize(Tokens(read_only="a"), "GET", header, lambda: False) is Verdict.WRONG_TOKEN
