#nullable enable
namespace Hvlab;

/// <summary>The gaps of the stand-ins for Windows' programs. bin/record-gap.sh calls these methods.</summary>
public static class ProgramGaps
{
    /// <summary>For a program that the node's cmd.exe does not find.</summary>
    public static void RecordUnknown(string name) => CommandGaps.RecordUnknown(name);

    /// <summary>For a call that works on Windows, and that the stand-in cannot answer.</summary>
    public static void RecordUnsupported(string call) =>
        Gaps.Record(GapKind.Missing, call, $"hvlab does not support {call}.");

    /// <summary>For a call that the stand-in answers as Linux would.</summary>
    public static void RecordNotOnWindows(string call) =>
        Gaps.Record(GapKind.NotOnWindows, call, $"Windows has no {call}.");
}
