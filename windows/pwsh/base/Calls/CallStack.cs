#nullable enable
using System.Management.Automation.Language;

namespace Hvlab;

/// <summary>The user's code around the running call: who has called it, and who would catch its error.</summary>
static class CallStack
{
    const int CallersMax = 8;

    static IEnumerable<CallStackFrame> Frames =>
        ScriptPlace.Frames.Where(frame => !ScriptPlace.IsTooling(frame.Position));

    /// <summary>The lines that have called the function or file of a place, innermost first.</summary>
    public static List<string> CallersOf(ScriptPlace place)
    {
        var frames = Frames.ToList();
        return frames.Zip(frames.Skip(1))
            .Where(pair => !IsBlockOf(pair.First, pair.Second))
            .Select(pair => ScriptPlace.Of(pair.Second.Position))
            .Where(caller => caller.Script != "" && caller != place)
            .Take(CallersMax)
            .Select(caller => caller.ToString())
            .ToList();
    }

    /// <summary>A nameless block, as of ForEach-Object, is a part of the code around it.</summary>
    static bool IsBlockOf(CallStackFrame inner, CallStackFrame outer) =>
        inner.FunctionName.StartsWith('<') && inner.ScriptName == outer.ScriptName;

    /// <summary>The innermost `catch` block around the call that neither throws nor exits, or null.</summary>
    public static string? CatchThatGoesOn()
    {
        foreach (var frame in Frames)
        {
            var offset = frame.Position.StartOffset;
            var attempts = Internals.ScriptOf(frame)?.All<TryStatementAst>() ?? [];
            var clause = attempts
                .Where(attempt => attempt.Body.Extent.StartOffset <= offset && offset < attempt.Body.Extent.EndOffset)
                .OrderByDescending(attempt => attempt.Extent.StartOffset)
                .SelectMany(attempt => attempt.CatchClauses)
                .FirstOrDefault(each => !each.Body.Statements.Any(IsThrowOrExit));
            if (clause != null) return $"{ScriptPlace.Of(clause.Extent)}";
        }
        return null;
    }

    static bool IsThrowOrExit(StatementAst statement) => statement is ThrowStatementAst or ExitStatementAst;
}
