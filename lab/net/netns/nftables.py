"""Install nftables rules in a lab's switch, atomically and synchronously, through netlink."""

import dataclasses
import socket
import struct
from collections.abc import Sequence
from typing import Any

from pyroute2.netlink import NLM_F_ACK, NLM_F_APPEND, NLM_F_CREATE, NLM_F_REQUEST
from pyroute2.netlink.nfnetlink import NFNL_SUBSYS_NFTABLES, nfgen_msg
from pyroute2.netlink.nfnetlink.nftsocket import (
    NFPROTO_BRIDGE,
    NFPROTO_IPV4,
    NFPROTO_NETDEV,
    NFT_MSG_DELRULE,
    NFT_MSG_DELTABLE,
    NFT_MSG_NEWCHAIN,
    NFT_MSG_NEWRULE,
    NFT_MSG_NEWTABLE,
    nft_chain_msg,
    nft_contains_expr,
    nft_rule_msg,
    nft_table_msg,
)
from pyroute2.nftables.expressions import genex, verdict
from pyroute2.nftables.main import NFTables

from lab.net.fabric.cuts import Rule
from lab.net.vmswitch.forwarding import ARP, IPV4
from lab.process.namespaces import run_in_namespace

TABLE, CHAIN = "hvlab", "wires"
REDIRECT_TABLE = "hvlab-detour"
"""The table of egress rules on the switch ports."""

ACCEPT, DROP = 1, 0
BEGIN, COMMIT = 0x10, 0x11
"""The message types that delimit an atomic batch."""

META_MARK, META_INPUT_NAME, META_OUTPUT_NAME, META_TRANSPORT, META_RANDOM = 3, 6, 7, 16, 24
META_ETHERTYPE = 1
NETWORK_HEADER = 1
TRANSPORT_HEADER = 2
SOURCE_OFFSET = 12
DESTINATION_OFFSET = 16
ARP_SENDER_OFFSET = 14
ARP_TARGET_OFFSET = 24
EQUAL, UNEQUAL, LESS = 0, 1, 2
REGISTER = 1
NAME_BYTES = 16
HOOK_EGRESS = 1

# pyroute2 0.9 declares a `fwd` attribute with a type that it lacks. We do not use that attribute.
nft_contains_expr.nft_expr.nft_fwd.u32 = nft_contains_expr.nft_expr.uint32


def prepare(switch: str) -> None:
    """Create the chain that filters everything the namespace's bridges forward."""

    def add() -> None:
        with _nftables() as nftables:
            nftables.table("add", name=TABLE)
            nftables.chain(
                "add", table=TABLE, name=CHAIN, hook="forward", type="filter", policy=ACCEPT
            )

    run_in_namespace(switch, add)


def replace(switch: str, rules: tuple[Rule, ...]) -> int:
    """Replace all rules atomically and return how many the kernel then reports."""

    def swap() -> int:
        location = [("NFTA_RULE_TABLE", TABLE), ("NFTA_RULE_CHAIN", CHAIN)]
        delete_all = _message(NFPROTO_BRIDGE, nft_rule_msg, NFT_MSG_DELRULE, NLM_F_ACK, location)
        added = [
            _new_rule_message(NFPROTO_BRIDGE, location, _expressions(rule), rule.flow)
            for rule in rules
        ]
        with _nftables() as nftables:
            _commit(nftables, delete_all, *added)
            installed = nftables.get_rules()
        return sum(rule.get_attr("NFTA_RULE_TABLE") == TABLE for rule in installed)

    return run_in_namespace(switch, swap)


def replace_in_host(inbound: Sequence[Rule], outbound: Sequence[Rule]) -> None:
    """Atomically replace the rules for what the current namespace receives from others, and sends.

    The rules have IP addresses in place of switch ports.
    """
    from_others = _meta(META_INPUT_NAME, UNEQUAL, b"lo".ljust(NAME_BYTES, b"\0"))
    messages = []
    with NFTables(nfgen_family=NFPROTO_IPV4) as nftables:
        nftables.table("add", name=TABLE)
        for hook, rules, common in (("input", inbound, from_others), ("output", outbound, [])):
            nftables.chain("add", table=TABLE, name=hook, hook=hook, type="filter", policy=ACCEPT)
            location = [("NFTA_RULE_TABLE", TABLE), ("NFTA_RULE_CHAIN", hook)]
            messages.append(
                _message(NFPROTO_IPV4, nft_rule_msg, NFT_MSG_DELRULE, NLM_F_ACK, location)
            )
            for rule in rules:
                items = [*common, *_expressions_by_address(rule)]
                messages.append(_new_rule_message(NFPROTO_IPV4, location, items, rule.flow))
        _commit(nftables, *messages)


def _expressions_by_address(rule: Rule) -> list[Any]:
    items = []
    for offset, address in ((SOURCE_OFFSET, rule.in_port), (DESTINATION_OFFSET, rule.out_port)):
        if address:
            items += _match_address(offset, address)
    return items + _expressions(dataclasses.replace(rule, in_port="", out_port=""))


def matched_flows(namespace: str, *, of_input: bool = False) -> list[str]:
    """Return the flows of the rules that have matched a packet since they were installed."""

    def read() -> list[str]:
        with NFTables(nfgen_family=NFPROTO_IPV4 if of_input else NFPROTO_BRIDGE) as nftables:
            return [
                rule.get_attr("NFTA_RULE_USERDATA")
                for rule in nftables.get_rules()
                if rule.get_attr("NFTA_RULE_TABLE") == TABLE
                for item in rule.get_attr("NFTA_RULE_EXPRESSIONS")
                if item.get_attr("NFTA_EXPR_NAME") == "counter"
                if item.get_attr("NFTA_EXPR_DATA").get_attr("NFTA_COUNTER_PACKETS")
            ]

    return run_in_namespace(namespace, read)


def divert(ports: Sequence[str], towards: int) -> None:
    """Redirect marked frames that leave through `ports` to the interface with index `towards`.

    Replaces any earlier redirection. Applies to the current namespace.
    """
    _divert(ports, [_meta(META_MARK, UNEQUAL, bytes(4))], towards)


def divert_by_address(
    devices: Sequence[str], addresses: Sequence[tuple[str, str]], towards: int, except_mark: int
) -> None:
    """Like `divert`, for the IP packets from and to these addresses, unless they have the mark."""
    is_ip = _meta(META_ETHERTYPE, EQUAL, IPV4)
    is_new = _meta(META_MARK, UNEQUAL, struct.pack("=I", except_mark))
    matches = [
        [
            *is_ip,
            *is_new,
            *_match_address(SOURCE_OFFSET, source),
            *_match_address(DESTINATION_OFFSET, destination),
        ]
        for source, destination in addresses
    ]
    _divert(devices, matches, towards)


def _divert(devices: Sequence[str], matches: Sequence[list[Any]], towards: int) -> None:
    location = [("NFTA_RULE_TABLE", REDIRECT_TABLE), ("NFTA_RULE_CHAIN", CHAIN)]
    names = [("NFTA_DEVICE_NAME", device) for device in dict.fromkeys(devices)]
    hook = [
        ("NFTA_HOOK_HOOKNUM", HOOK_EGRESS),
        ("NFTA_HOOK_PRIORITY", 0),
        ("NFTA_HOOK_DEVS", {"attrs": names}),
    ]
    chain = [
        ("NFTA_CHAIN_TABLE", REDIRECT_TABLE),
        ("NFTA_CHAIN_NAME", CHAIN),
        ("NFTA_CHAIN_TYPE", "filter"),
        ("NFTA_CHAIN_POLICY", ACCEPT),
        ("NFTA_CHAIN_HOOK", {"attrs": hook}),
    ]
    forward = [_load_immediate(towards), genex("fwd", {"sreg_dev": REGISTER})]
    family = NFPROTO_NETDEV
    create = NLM_F_ACK | NLM_F_CREATE
    table = [("NFTA_TABLE_NAME", REDIRECT_TABLE)]
    messages = [
        _message(family, nft_table_msg, NFT_MSG_NEWTABLE, create, table),  # so that it exists
        _message(family, nft_table_msg, NFT_MSG_DELTABLE, NLM_F_ACK, table),
    ]
    if matches:
        messages += [
            _message(family, nft_table_msg, NFT_MSG_NEWTABLE, create, table),
            _message(family, nft_chain_msg, NFT_MSG_NEWCHAIN, create, chain),
            *(_new_rule_message(family, location, [*match, *forward]) for match in matches),
        ]
    with NFTables(nfgen_family=family) as nftables:
        _commit(nftables, *messages)


def _nftables() -> Any:
    return NFTables(nfgen_family=NFPROTO_BRIDGE)


def _commit(nftables: Any, *messages: Any) -> None:
    """Send the messages as one atomic batch. On NetlinkError none of them was applied."""
    core = nftables.asyncore

    async def send() -> None:
        async for _ in core.nlm_request_batch(
            [_batch_delimiter(BEGIN), *messages, _batch_delimiter(COMMIT)]
        ):
            pass

    core.event_loop.run_until_complete(send())


def _new_rule_message(
    family: int, location: list[tuple[str, str]], expressions: list[Any], comment: str = ""
) -> Any:
    flags = NLM_F_ACK | NLM_F_CREATE | NLM_F_APPEND
    items = [*location, ("NFTA_RULE_EXPRESSIONS", expressions)]
    if comment:
        items.append(("NFTA_RULE_USERDATA", comment))
    return _message(family, nft_rule_msg, NFT_MSG_NEWRULE, flags, items)


def _message(
    family: int, message_type: Any, kind: int, flags: int, attributes: Sequence[tuple[str, Any]]
) -> Any:
    message = message_type()
    message["nfgen_family"] = family
    message["attrs"] = list(attributes)
    message["header"]["type"] = (NFNL_SUBSYS_NFTABLES << 8) | kind
    message["header"]["flags"] = flags | NLM_F_REQUEST
    return message


def _batch_delimiter(kind: int) -> Any:
    message = nfgen_msg()
    message["res_id"] = NFNL_SUBSYS_NFTABLES
    message["header"]["type"] = kind
    message["header"]["flags"] = NLM_F_REQUEST
    return message


def _expressions(rule: Rule) -> list[Any]:
    """Return a rule's nftables expressions: a load and a compare per field, then the action."""
    items: list[Any] = []
    for key, name in ((META_INPUT_NAME, rule.in_port), (META_OUTPUT_NAME, rule.out_port)):
        if name:
            items += _meta(key, EQUAL, name.encode().ljust(NAME_BYTES, b"\0"))
    if rule.transport:
        items += _meta(META_TRANSPORT, EQUAL, bytes([rule.transport]))
    items += _match_port(0, rule.source_port, rule.except_sources)
    items += _match_port(2, rule.target_port, rule.except_targets)
    if rule.arp_addresses:
        sender, target = rule.arp_addresses
        items += _meta(META_ETHERTYPE, EQUAL, ARP)
        items += _match_address(ARP_SENDER_OFFSET, sender)
        items += _match_address(ARP_TARGET_OFFSET, target)
    if rule.except_mark:
        items += _meta(META_MARK, UNEQUAL, struct.pack("=I", rule.except_mark))
    if rule.flow:
        items.append(genex("counter", {"packets": 0}))
    if not rule.share:
        return items
    if rule.share < 1.0:
        # The comparison is bytewise, but byte order does not matter for a random number.
        items += _meta(META_RANDOM, LESS, struct.pack(">I", int(rule.share * 2**32)))
    if rule.mark or rule.clears_mark:
        return [
            *items,
            _load_immediate(rule.mark),
            genex("meta", {"key": META_MARK, "sreg": REGISTER}),
        ]
    return [*items, *verdict(DROP)]


def _match_address(offset: int, address: str) -> list[Any]:
    load = {"dreg": REGISTER, "base": NETWORK_HEADER, "offset": offset, "len": 4}
    return [genex("payload", load), _compare(EQUAL, socket.inet_aton(address))]


def _match_port(offset: int, port: int, exceptions: Sequence[int]) -> list[Any]:
    comparisons = [_compare(UNEQUAL, struct.pack(">H", other)) for other in exceptions]
    if port:
        comparisons.append(_compare(EQUAL, struct.pack(">H", port)))
    load = {"dreg": REGISTER, "base": TRANSPORT_HEADER, "offset": offset, "len": 2}
    return [genex("payload", load), *comparisons] if comparisons else []


def _load_immediate(value: int) -> Any:
    """Return an expression that loads `value` into the register in host byte order."""
    data = {"attrs": [("NFTA_DATA_VALUE", struct.pack("=I", value))]}
    return genex("immediate", {"dreg": REGISTER, "data": data})


def _meta(key: int, operator: int, value: bytes) -> list[Any]:
    return [genex("meta", {"key": key, "dreg": REGISTER}), _compare(operator, value)]


def _compare(operator: int, value: bytes) -> Any:
    data = {"attrs": [("NFTA_DATA_VALUE", value)]}
    return genex("cmp", {"sreg": REGISTER, "op": operator, "data": data})
