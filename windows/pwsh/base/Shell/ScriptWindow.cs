using System.Management.Automation.Host;

namespace Hvlab.Shell;

/// <summary>$Host.UI.RawUI of a script. Scripts may set its size, which is the width of their tables.</summary>
sealed class ScriptWindow : PSHostRawUserInterface
{
    const int DefaultWidth = 120, DefaultHeight = 50;

    public ScriptWindow()
    {
        var width = Console.IsOutputRedirected ? 0 : Console.WindowWidth;
        BufferSize = WindowSize = new Size(width > 1 ? width : DefaultWidth, DefaultHeight);
    }

    public override Size BufferSize { get; set; }
    public override Size WindowSize { get; set; }
    public override Size MaxWindowSize => WindowSize;
    public override Size MaxPhysicalWindowSize => WindowSize;
    public override ConsoleColor ForegroundColor { get; set; } = (ConsoleColor)(-1); // the terminal's own, as in pwsh
    public override ConsoleColor BackgroundColor { get; set; } = (ConsoleColor)(-1);
    public override Coordinates CursorPosition { get; set; }
    public override Coordinates WindowPosition { get; set; }
    public override int CursorSize { get; set; } = 25;
    public override string WindowTitle { get; set; } = "hvlab shell";
    public override bool KeyAvailable => !Console.IsInputRedirected && Console.KeyAvailable;

    /// <summary>Without a terminal, a line of input or its end counts as Enter.</summary>
    public override KeyInfo ReadKey(ReadKeyOptions options)
    {
        if (Console.IsInputRedirected)
        {
            StandardInput.ReadLine();
            return new KeyInfo((int)ConsoleKey.Enter, '\r', 0, keyDown: true);
        }
        var key = Console.ReadKey(intercept: options.HasFlag(ReadKeyOptions.NoEcho));
        return new KeyInfo((int)key.Key, key.KeyChar, 0, keyDown: true);
    }

    public override void FlushInputBuffer()
    {
        while (KeyAvailable) Console.ReadKey(intercept: true);
    }

    public override BufferCell[,] GetBufferContents(Rectangle rectangle) => throw NoBuffer();
    public override void SetBufferContents(Coordinates origin, BufferCell[,] contents) => throw NoBuffer();
    public override void SetBufferContents(Rectangle rectangle, BufferCell fill) => throw NoBuffer();
    public override void ScrollBufferContents(Rectangle source, Coordinates destination, Rectangle clip, BufferCell fill) => throw NoBuffer();

    static NotImplementedException NoBuffer() => new("PowerShell on Linux has no screen buffer");
}
