#nullable enable
using System.Management.Automation.Language;
using System.Threading;

namespace Hvlab.Check;

/// <summary>Parses a script for the check, and refuses one that is nested too deeply to follow.</summary>
static class ScriptParser
{
    /// <summary>In nodes of the tree. A block takes five, a parenthesis three, and a member or operator one.</summary>
    const int DepthMax = 2000, BracketDepthMax = DepthMax / 3;

    /// <summary>PowerShell reads a chain such as $a.b.c in a loop, but then walks it recursively.</summary>
    const int StackBytesPerCharacter = 256, StackBytesMin = 16 << 20;

    /// <summary>The script's tree. It is null or incomplete if there is a problem.</summary>
    public static (ScriptBlockAst? Script, string? Problem) Parse(string text, string file)
    {
        if (LineOfDeepBracket(text) is { } line) return (null, TooDeep(line));
        (ScriptBlockAst?, string?) result = default;
        var stackBytes = StackBytesMin + text.Length * StackBytesPerCharacter;
        var thread = new Thread(() => result = ParseOnThisThread(text, file), stackBytes);
        thread.Start();
        thread.Join();
        return result;
    }

    static (ScriptBlockAst?, string?) ParseOnThisThread(string text, string file)
    {
        // It returns null, with an error, if the parser has run out of stack.
        var script = Parser.ParseInput(text, file, out _, out var errors);
        if (script != null && FindDeepNode(script) is { } node) return (null, TooDeep(node.Extent.StartLineNumber));
        return (script, Syntax.FirstError(errors)?.Describe());
    }

    static string TooDeep(int line) =>
        $"line {line}: the statement is nested too deeply for the check to follow: split it into several";

    /// <summary>The parser itself takes quadratic time for nested strings, "$("$(...)")", and generic types.</summary>
    /// <remarks>Comments count too. Any closing bracket ends a level, so that strays do not add up.</remarks>
    static int? LineOfDeepBracket(string text)
    {
        var depth = 0;
        for (var at = 1; at < text.Length; at++)
        {
            var opensType = text[at - 1] == '[' && char.IsLetter(text[at]);
            if (opensType || text[at] == '(') depth++;
            else if (text[at] is ')' or ']' && depth > 0) depth--;
            if (depth > BracketDepthMax) return text.AsSpan(0, at).Count('\n') + 1;
        }
        return null;
    }

    /// <summary>The search visits a parent before its children, and ends at the first match.</summary>
    static Ast? FindDeepNode(Ast script)
    {
        var depths = new Dictionary<Ast, int>();
        return script.Find(IsTooDeep, searchNestedScriptBlocks: true);

        bool IsTooDeep(Ast node)
        {
            depths[node] = node.Parent == null ? 0 : depths.GetValueOrDefault(node.Parent) + 1;
            return depths[node] > DepthMax;
        }
    }
}
