"""The part of the grammar that has a value: texts, lists, members, operators."""

import re
from abc import ABC, abstractmethod
from collections.abc import Callable

import tree_sitter

from cli.powershell import tree
from cli.powershell.errors import Place, ScriptError
from cli.powershell.operators import number
from cli.powershell.source import Source

WORDS = {
    "pipeline_chain_tail": "&& and ||",
    "catch_type_list": "a catch of one type",
    "attribute": "an attribute",
    "label": "a label",
}
ESCAPES = {"n": "\n", "t": "\t", "r": "\r", "0": "\0", "a": "\a", "b": "\b", "f": "\f", "v": "\v"}
ONE_SIGN = re.compile(r'`(.)|""', re.DOTALL)


def unescaped(text: str) -> str:
    """What a backtick makes of the sign behind it."""
    return ONE_SIGN.sub(lambda found: ESCAPES.get(found[1], found[1]) if found[1] else '"', text)


class Expressions(ABC):
    """Takes over values; statements, which may stand in them, are the heir's."""

    def __init__(self, source: Source) -> None:
        self.source = source
        self.bytes = source.text.encode()
        self.values: dict[str, Callable[[tree_sitter.Node], tree.Expression]] = {
            "string_literal": self.quoted,
            "integer_literal": self.number,
            "real_literal": self.number,
            "variable": self.variable,
            "array_literal_expression": self.items,
            "hash_literal_expression": self.table,
            "script_block_expression": self.block,
            "member_access": self.member,
            "invokation_expression": self.method,
            "element_access": self.element,
            "expression_with_unary_operator": self.unary,
            "cast_expression": self.cast,
            "parenthesized_expression": self.collected,
            "sub_expression": self.collected,
            "array_expression": self.collected,
            "post_increment_expression": self.step,
            "post_decrement_expression": self.step,
            "pre_increment_expression": self.step,
            "pre_decrement_expression": self.step,
            **dict.fromkeys(
                (
                    *("logical_expression", "bitwise_expression", "comparison_expression"),
                    *("additive_expression", "multiplicative_expression", "format_expression"),
                    "range_expression",
                ),
                self.binary,
            ),
        }

    @abstractmethod
    def statement(self, node: tree_sitter.Node) -> tree.Statement: ...

    @abstractmethod
    def statements(self, node: tree_sitter.Node | None) -> tuple[tree.Statement, ...]: ...

    @abstractmethod
    def block(self, node: tree_sitter.Node) -> tree.Block: ...

    # ---- nodes of the grammar

    def text(self, node: tree_sitter.Node) -> str:
        return self.bytes[node.start_byte : node.end_byte].decode()

    def place(self, node: tree_sitter.Node) -> Place:
        return self.source.place(len(self.bytes[: node.start_byte].decode()))

    def unknown(self, node: tree_sitter.Node) -> ScriptError:
        """The error for what PowerShell has and this shell has not."""
        what = WORDS.get(node.type) or " ".join(self.text(node).split()[:1]) or "this"
        return ScriptError(
            f"{what} is outside of the PowerShell that is known here (Get-Help about_Language)",
            self.place(node),
        )

    def child(self, node: tree_sitter.Node, kind: str) -> tree_sitter.Node | None:
        return next((one for one in node.named_children if one.type == kind), None)

    def all_of(
        self, node: tree_sitter.Node, kind: str, *, deep: bool = True, within: str = ""
    ) -> list[tree_sitter.Node]:
        """Those of this kind below a node, or only directly below it or its child `within`."""
        found = []
        for one in node.named_children:
            if one.type == kind:
                found.append(one)
            elif deep or one.type == within:
                found += self.all_of(one, kind, deep=deep)
        return found

    # ---- values

    def expression(self, node: tree_sitter.Node) -> tree.Expression:
        while node.child_count == 1 and node.type.endswith("_expression"):
            node = node.children[0]
        if node.type == "unary_expression":
            return self.expression(node.named_children[0])
        read = self.values.get(node.type)
        if read is None:
            raise self.unknown(node)
        return read(node)

    def word(self, node: tree_sitter.Node) -> tree.Expression:
        """An argument: a value, or a bare word."""
        if node.type in ("generic_token", "simple_name"):
            return tree.Constant(unescaped(self.text(node)))
        return self.expression(node)

    def number(self, node: tree_sitter.Node) -> tree.Constant:
        value = number(self.text(node))
        if value is None:
            what = self.text(node)[:20]
            raise ScriptError(f"{what} is a number of a kind not known here", self.place(node))
        return tree.Constant(value)

    def variable(self, node: tree_sitter.Node) -> tree.Variable:
        name = self.text(node)
        if name.startswith("@"):
            raise ScriptError(
                f"{name} spreads arguments, which is not known here", self.place(node)
            )
        return tree.Variable(name[1:].strip("{}"))

    def quoted(self, node: tree_sitter.Node) -> tree.Expression:
        literal = node.named_children[0]
        text = self.text(literal)
        if literal.type == "verbatim_string_characters":
            return tree.Constant(text[1:-1].replace("''", "'"))
        here = text.startswith("@")
        start, end = (text.index("\n") + 1, text.rindex("\n")) if here else (1, len(text) - 1)
        if literal.type == "verbatim_here_string_characters":
            return tree.Constant(text[start:end])
        first = literal.start_byte + len(text[:start].encode())
        return self.expanded(literal, first, literal.end_byte - len(text[end:].encode()))

    def expanded(self, node: tree_sitter.Node, start: int, end: int) -> tree.Expression:
        """The text between these bytes, with the variables and the code that it holds."""
        parts: list[tree.Expression] = []
        for child in [*node.named_children, None]:
            upto = child.start_byte if child else end
            if plain := self.bytes[start:upto].decode():
                parts.append(tree.Constant(unescaped(plain)))
            if child:
                parts.append(self.expression(child))
                start = child.end_byte
        match parts:
            case []:
                return tree.Constant("")
            case [tree.Constant() as only]:
                return only
            case _:
                return tree.Text(tuple(parts))

    def items(self, node: tree_sitter.Node) -> tree.Items:
        return tree.Items(tuple(self.expression(one) for one in node.named_children))

    def table(self, node: tree_sitter.Node) -> tree.Table:
        entries = []
        for entry in self.all_of(node, "hash_entry", deep=False, within="hash_literal_body"):
            key, value = entry.named_children
            entries.append((self.word(key.named_children[0]), self.statement(value)))
        return tree.Table(tuple(entries))

    def member(self, node: tree_sitter.Node) -> tree.Member:
        of, name = node.named_children
        if self.text(node.children[1]) != ".":
            raise self.unknown(node.named_children[0])
        return tree.Member(self.expression(of), self.word(name.named_children[0]), self.place(name))

    def method(self, node: tree_sitter.Node) -> tree.Method:
        of, name, arguments = node.named_children
        if of.type == "type_literal":
            what = f"{self.text(of)}, a type as a value,"
            raise ScriptError(f"{what} is outside of what is known here", self.place(of))
        return self.call(of, name, arguments)

    def call(
        self, of: tree_sitter.Node, name: tree_sitter.Node, arguments: tree_sitter.Node
    ) -> tree.Method:
        """The value, the method's name, and what is between its brackets."""
        given = self.child(arguments, "argument_expression_list")
        return tree.Method(
            self.expression(of),
            self.word(name.named_children[0]),
            tuple(self.expression(one) for one in (given.named_children if given else ())),
            self.place(name),
        )

    def element(self, node: tree_sitter.Node) -> tree.Element:
        of, index = node.named_children
        return tree.Element(self.expression(of), self.expression(index), self.place(index))

    def unary(self, node: tree_sitter.Node) -> tree.Expression:
        if node.named_child_count == node.child_count:  # a cast, or ++$i
            return self.expression(node.named_children[0])
        operator, of = node.children
        return tree.Unary(self.text(operator).lower(), self.expression(of), self.place(node))

    def binary(self, node: tree_sitter.Node) -> tree.Binary:
        left, operator, right = node.children
        return tree.Binary(
            self.expression(left),
            self.text(operator).lower(),
            self.right(right),
            self.place(operator),
        )

    def right(self, node: tree_sitter.Node) -> tree.Expression:
        """Behind -is and -as stands a type, which is a text here."""
        inner = node
        while inner.child_count == 1 and inner.type != "type_literal":
            inner = inner.children[0]
        if inner.type == "type_literal":
            return tree.Constant(self.text(inner).strip("[]"))
        return self.expression(node)

    def cast(self, node: tree_sitter.Node) -> tree.Cast:
        kind, of = node.named_children
        return tree.Cast(
            self.text(kind).strip("[] ").lower(), self.expression(of), self.place(node)
        )

    def collected(self, node: tree_sitter.Node) -> tree.Collected:
        inner = self.statements(node.named_children[0] if node.named_children else None)
        return tree.Collected(inner, always_list=node.type == "array_expression")

    def target(self, node: tree_sitter.Node) -> tree.Target:
        """What something can be assigned to."""
        found = self.expression(node)
        parts = found.items if isinstance(found, tree.Items) else (found,)
        if all(isinstance(part, tree.Variable | tree.Member | tree.Element) for part in parts):
            return found  # type: ignore[return-value]  # it was just looked at
        raise ScriptError("nothing can be assigned to this", self.place(node))

    def step(self, node: tree_sitter.Node) -> tree.Step:
        return tree.Step(
            self.target(node.named_children[0]),
            1 if "increment" in node.type else -1,
            "before" if node.type.startswith("post") else "after",
        )
