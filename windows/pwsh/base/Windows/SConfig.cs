using System.Text;

namespace Hvlab.Windows;

/// <summary>`sconfig`: runs `hvlab sconfig` for the session's node, through the host, so that it works in remote sessions too.</summary>
[Cmdlet(VerbsLifecycle.Invoke, "SConfig")]
public sealed class InvokeSConfigCommand : HvlabCmdlet
{
    /// <summary>How the questions of cli/sconfig.py end.</summary>
    static readonly string[] QuestionEndings = ["select an option: ", "(Y)es or (N)o: "];

    protected override void Process()
    {
        if (Environment.GetEnvironmentVariable("HVLAB_JSON") != null)
            throw new HvlabException("usage-error", "a menu is for people: leave out --json, or use hvlab sconfig NODE --json");
        using var menu = HvlabProgram.Start("sconfig", $"--api={Api.Url}", "--", Node.Current);
        try
        {
            Relay(menu);
        }
        finally
        {
            menu.StandardInput.Close();
        }
        if (menu.StandardError.ReadToEnd().Trim() is { Length: > 0 } problems) Host.UI.WriteErrorLine(problems);
        menu.WaitForExit();
        SessionState.PSVariable.Set("global:LASTEXITCODE", menu.ExitCode);
    }

    void Relay(System.Diagnostics.Process menu)
    {
        var line = new StringBuilder();
        for (int next; (next = menu.StandardOutput.Read()) >= 0;)
        {
            if (next == '\n')
            {
                Host.UI.WriteLine(line.ToString());
                line.Clear();
            }
            else if (line.Append((char)next).ToString() is var question && QuestionEndings.Any(question.EndsWith))
            {
                Host.UI.Write(question);
                if (Host.UI.ReadLine() is not { } answer) return;
                menu.StandardInput.WriteLine(answer);
                menu.StandardOutput.ReadLine(); // the menu echoes piped answers
                line.Clear();
            }
        }
    }
}
