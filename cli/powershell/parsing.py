"""From text to a tree: tree-sitter reads it by the grammar of PowerShell, and what is known here of
its statements and commands is taken over. Everything else is named with its line.
"""

from collections.abc import Callable, Iterator

import tree_sitter
import tree_sitter_powershell

from cli.powershell import tree
from cli.powershell.errors import Place, ScriptError, Unfinished
from cli.powershell.expressions import Expressions
from cli.powershell.source import Source, spell

LANGUAGE = tree_sitter.Language(tree_sitter_powershell.language())

GOES_ON = ("|", ",", "=", "+", "-", "*", "/", "`")
"""Behind these a script wants another line."""

FINE = {"empty_statement", ";"}
READABLE = ("command", "pipeline", "statement_list")


def parse(typed: str) -> tree.Block:
    """The statements of a script; ScriptError says in one sentence what is off, and where."""
    try:
        return taken_over(spell(typed))
    except RecursionError:
        raise ScriptError("this is nested too deeply", Place()) from None


def taken_over(source: Source) -> tree.Block:
    if not source.text.strip():  # the grammar wants a statement
        return tree.Block(())
    root = tree_sitter.Parser(LANGUAGE).parse(source.text.encode()).root_node
    if wrong := next(mistakes(root), None):
        reader = Statements(source)
        place = reader.place(wrong)
        if source.text.rstrip().endswith(GOES_ON):
            raise Unfinished("more must follow here", source.place(len(source.text.rstrip())))
        rest = reader.text(wrong).split("\n")[0].strip()[:30]
        at = f"at {rest!r}" if rest else "here"
        raise ScriptError(f"PowerShell cannot be read on {at}", place)
    return Statements(source).block(root)


def mistakes(node: tree_sitter.Node) -> Iterator[tree_sitter.Node]:
    """Where the grammar did not fit, the first place first; an empty { } is none."""
    if not node.has_error:
        return
    if node.is_missing and node.type != "empty_statement":
        yield node
    if node.is_error:
        # Of a whole script that is off, what could be read is not what is wrong with it.
        off = (child for child in node.children if not child.type.startswith(READABLE))
        yield next(off, node) if node.parent is None else node
    for child in node.children:
        yield from mistakes(child)


class Statements(Expressions):
    """Takes over statements and commands."""

    def __init__(self, source: Source) -> None:
        super().__init__(source)
        self.kinds: dict[str, Callable[[tree_sitter.Node], tree.Statement]] = {
            "assignment_expression": self.assignment,
            "pipeline_chain": self.pipeline,
            "if_statement": self.condition,
            "switch_statement": self.switch,
            "foreach_statement": self.each,
            "while_statement": self.loop,
            "do_statement": self.loop,
            "for_statement": self.counting,
            "try_statement": self.attempt,
            "function_statement": self.function,
            "flow_control_statement": self.leave,
        }

    def statement(self, node: tree_sitter.Node) -> tree.Statement:
        while node.type in ("pipeline", "statement_list", "while_condition"):
            if node.named_child_count != 1:
                raise self.unknown(node.named_children[1])
            node = node.named_children[0]
        read = self.kinds.get(node.type)
        return read(node) if read else tree.Pipeline((self.expression(node),))

    def statements(self, node: tree_sitter.Node | None) -> tuple[tree.Statement, ...]:
        if node is None:
            return ()
        if node.type != "statement_list":
            return (self.statement(node),)
        return tuple(self.statement(one) for one in node.children if one.type not in FINE)

    def block(self, node: tree_sitter.Node) -> tree.Block:
        """A program, a script block, a function or the part of a statement between braces."""
        parameters: tuple[tree.Parameter, ...] = ()
        statements: tuple[tree.Statement, ...] = ()
        for child in node.named_children:
            match child.type:
                case "param_block" | "function_parameter_declaration":
                    parameters = tuple(self.parameters(child))
                case "script_block" | "script_block_body":
                    inner = self.block(child)
                    parameters = inner.parameters or parameters
                    statements += inner.statements
                case "statement_list":
                    statements += self.statements(child)
                case "empty_statement" | "function_name":
                    pass
                case _:
                    raise self.unknown(child)
        return tree.Block(statements, parameters, self.text(node).strip("{}").strip())

    def parameters(self, node: tree_sitter.Node) -> Iterator[tree.Parameter]:
        for one in self.all_of(node, "script_parameter"):
            variable = self.child(one, "variable")
            kinds = [self.text(kind) for kind in self.all_of(one, "type_spec")]
            default = self.child(one, "script_parameter_default")
            yield tree.Parameter(
                self.text(variable)[1:] if variable else "",
                kinds[-1].lower() if kinds else "",
                self.expression(default.named_children[-1]) if default else None,
            )

    def pipeline(self, node: tree_sitter.Node) -> tree.Pipeline:
        stages: list[tree.Command | tree.Expression] = []
        redirections: list[tree.Redirection] = []
        for child in node.named_children:
            if child.type == "command":
                stages.append(self.command(child))
                found = self.all_of(child, "redirection", deep=False, within="command_elements")
                redirections += map(self.redirection, found)
            elif child.type == "redirections":
                redirections += map(self.redirection, child.named_children)
            else:
                stages.append(self.expression(child))
        return tree.Pipeline(tuple(stages), tuple(redirections))

    def redirection(self, node: tree_sitter.Node) -> tree.Redirection:
        file = self.child(node, "redirected_file_name")
        arrow = self.text(node.named_children[0])
        if file is None:
            raise ScriptError(f"{arrow} is not known here, but 2> and *> are", self.place(node))
        stream = arrow.strip(">") or "1"
        if stream not in "12*":
            raise ScriptError(f"nothing is ever written to stream {stream}", self.place(node))
        return tree.Redirection(stream, self.word(file.named_children[-1]), ">>" in arrow)

    def command(self, node: tree_sitter.Node) -> tree.Command:
        name = node.child_by_field_name("command_name")
        elements = self.child(node, "command_elements")
        assert name is not None, "the grammar has no command without a name"
        called: str | tree.Expression = self.text(name)
        if operator := self.child(node, "command_invokation_operator"):
            if self.text(operator) != "&":
                raise self.unknown(operator)
            inner = name.named_children[0] if name.named_children else name
            if inner.type == "path_command_name":
                inner = inner.named_children[0]
            called = self.text(inner) if inner.type == "command_name" else self.expression(inner)
        arguments = tuple(self.arguments(elements)) if elements else ()
        return tree.Command(called, arguments, self.place(node))

    def arguments(self, node: tree_sitter.Node) -> Iterator[tree.Argument]:
        parameter: tree_sitter.Node | None = None  # the one that a colon joins to what follows
        for child, after in zip(node.children, [*node.children[1:], None], strict=True):
            if child.type in ("command_argument_sep", "redirection", "argument_list"):
                continue
            if after is not None and after.type == "argument_list":
                yield tree.Argument(None, self.called(child, after), self.place(child))
                continue
            if child.type == "command_parameter":
                joined = after is not None and self.text(after).startswith(":")
                if joined:
                    parameter = child
                else:
                    yield tree.Argument(self.text(child)[1:], None, self.place(child))
                continue
            name = self.text(parameter)[1:] if parameter else None
            yield tree.Argument(name, self.word(child), self.place(parameter or child))
            parameter = None

    def called(self, node: tree_sitter.Node, arguments: tree_sitter.Node) -> tree.Expression:
        """`$x.Name()` as an argument, of which the grammar makes two."""
        while node.type != "member_access" and node.named_child_count == 1:
            node = node.named_children[0]
        if node.type != "member_access":
            raise self.unknown(arguments)
        of, name = node.named_children
        return self.call(of, name, arguments)

    def assignment(self, node: tree_sitter.Node) -> tree.Assignment:
        left, operator, right = node.named_children
        target = self.target(left.named_children[0])
        return tree.Assignment(target, self.text(operator), self.statement(right), self.place(left))

    def condition(self, node: tree_sitter.Node) -> tree.If:
        parts = [node, *self.all_of(node, "elseif_clause", deep=False, within="elseif_clauses")]
        last = self.child(node, "else_clause")
        return tree.If(
            tuple((self.inner(part, "condition"), self.braces(part)) for part in parts),
            self.braces(last) if last else None,
        )

    def switch(self, node: tree_sitter.Node) -> tree.Switch:
        words = {self.text(one).lower() for one in self.all_of(node, "switch_parameter")}
        over = self.child(node, "switch_condition")
        if over is None or self.text(over).lower().startswith("-file"):
            raise self.unknown(node)
        base = "like" if "-wildcard" in words else "match" if "-regex" in words else "eq"
        clauses = []
        for clause in self.all_of(node, "switch_clause"):
            condition = clause.named_children[0]
            is_last = self.text(condition).lower() == "default"
            test = None if is_last else self.word(condition.named_children[0])
            clauses.append((test, self.braces(clause)))
        return tree.Switch(
            self.statement(over.named_children[0]),
            tuple(clauses),
            f"-{'c' if '-casesensitive' in words else ''}{base}",
            self.place(node),
        )

    def inner(self, node: tree_sitter.Node, field: str) -> tree.Statement:
        found = node.child_by_field_name(field)
        assert found is not None, f"the grammar gives every {node.type} a {field}"
        return self.statement(found)

    def braces(self, node: tree_sitter.Node) -> tree.Block:
        found = self.child(node, "statement_block")
        assert found is not None, f"the grammar gives every {node.type} a block"
        return self.block(found)

    def each(self, node: tree_sitter.Node) -> tree.ForEach:
        variable, over, _ = node.named_children
        return tree.ForEach(self.text(variable)[1:], self.statement(over), self.braces(node))

    def loop(self, node: tree_sitter.Node) -> tree.Loop:
        words = {one.type for one in node.children}
        return tree.Loop(
            self.inner(node, "condition"),
            self.braces(node),
            late="do" in words,
            until="until" in words,
        )

    def counting(self, node: tree_sitter.Node) -> tree.Loop:
        fields = ("for_condition", "for_initializer", "for_iterator")
        parts = [node.child_by_field_name(field) for field in fields]
        condition, first, step = (one and self.statement(one.named_children[0]) for one in parts)
        return tree.Loop(condition, self.braces(node), first, step)

    def attempt(self, node: tree_sitter.Node) -> tree.Try:
        catches = self.all_of(node, "catch_clause", deep=False, within="catch_clauses")
        for clause in catches:
            if kinds := self.child(clause, "catch_type_list"):
                raise self.unknown(kinds)
        last = self.child(node, "finally_clause")
        return tree.Try(
            self.braces(node),
            self.braces(catches[0]) if catches else None,
            self.braces(last) if last else None,
        )

    def function(self, node: tree_sitter.Node) -> tree.Function:
        if self.text(node.children[0]).lower() != "function":
            raise self.unknown(node.children[0])
        name = self.child(node, "function_name")
        return tree.Function(self.text(name) if name else "", self.block(node))

    def leave(self, node: tree_sitter.Node) -> tree.Leave:
        value = self.statement(node.named_children[0]) if node.named_children else None
        return tree.Leave(self.text(node.children[0]).lower(), value, self.place(node))
