using System.Collections.ObjectModel;
using System.Management.Automation.Host;
using System.Security;

namespace Hvlab.Shell;

/// <summary>A script's screen and keyboard. Diagnostics go to standard error, and only a terminal is asked to choose.</summary>
sealed class ScriptUserInterface(Report report) : PSHostUserInterface
{
    public override PSHostRawUserInterface RawUI { get; } = new ScriptWindow();
    public override bool SupportsVirtualTerminal => !report.AsJson && Report.AllowsColour && !Console.IsOutputRedirected;

    public override void Write(string value) => report.Screen.Write(GetOutputString(value ?? "", SupportsVirtualTerminal));
    public override void WriteLine(string value) => Write(value + "\n");

    public override void Write(ConsoleColor foregroundColor, ConsoleColor backgroundColor, string value)
    {
        if (!SupportsVirtualTerminal) Write(value);
        else Write(Foreground(foregroundColor) + value + PSStyle.Instance.Reset);
    }

    static string Foreground(ConsoleColor colour) => Enum.IsDefined(colour) ? PSStyle.MapForegroundColorToEscapeSequence(colour) : "";

    public override void WriteErrorLine(string value) => report.Note(value);
    public override void WriteWarningLine(string message) => report.Warning(message);
    public override void WriteVerboseLine(string message) => report.Note($"VERBOSE: {message}");
    public override void WriteDebugLine(string message) => report.Note($"DEBUG: {message}");
    public override void WriteProgress(long sourceId, ProgressRecord record) => report.Progress(record, RawUI.WindowSize.Width);

    public override string ReadLine()
    {
        var line = ReadAnswer();
        if (Console.IsInputRedirected) WriteLine(line); // as a terminal would have echoed it
        return line;
    }

    static string ReadAnswer()
    {
        var line = StandardInput.ReadLine();
        if (line == null && ScriptClock.IsShared) Journal.Append("prompts", []); // a rehearsal has run out of answers
        return line;
    }

    public override SecureString ReadLineAsSecureString()
    {
        var secret = new SecureString();
        if (Console.IsInputRedirected)
        {
            foreach (var letter in ReadAnswer() ?? "") secret.AppendChar(letter);
        }
        else
        {
            for (ConsoleKeyInfo key; (key = Console.ReadKey(intercept: true)).Key != ConsoleKey.Enter;)
            {
                if (key.Key != ConsoleKey.Backspace) secret.AppendChar(key.KeyChar);
                else if (secret.Length > 0) secret.RemoveAt(secret.Length - 1);
            }
        }
        WriteLine();
        return secret;
    }

    /// <summary>Ask for values. Read-Host passes no caption; a missing mandatory parameter passes one, and needs a terminal.</summary>
    public override Dictionary<string, PSObject> Prompt(string caption, string message, Collection<FieldDescription> descriptions)
    {
        if (!string.IsNullOrEmpty(caption) && !HasTerminal)
            throw new HvlabException("missing-parameter",
                $"a mandatory parameter is missing: {string.Join(", ", descriptions.Select(field => "-" + field.Name))}", ErrorCategory.InvalidArgument)
            {
                MissingNames = descriptions.Select(field => field.Name).ToArray(),
            };
        var answers = new Dictionary<string, PSObject>();
        foreach (var field in descriptions)
        {
            if (field.ParameterTypeName == nameof(PSCredential))
            {
                answers[field.Name] = PSObject.AsPSObject(PromptForCredential(caption, message, null, null));
                continue;
            }
            Write($"{field.Name}: ");
            answers[field.Name] = PSObject.AsPSObject(field.ParameterTypeName == nameof(SecureString) ? ReadLineAsSecureString() : ReadLine() ?? "");
        }
        return answers;
    }

    public override int PromptForChoice(string caption, string message, Collection<ChoiceDescription> choices, int defaultChoice)
    {
        if (ScriptClock.IsShared && IsConfirmationWanted())
        {
            WriteLine($"{message?.ReplaceLineEndings(" ")} (the script passes -Confirm, and hvlab answers Yes)");
            return 0;
        }
        var given = !HasTerminal && ScriptClock.IsShared ? StandardInput.ReadLine() : null; // a rehearsal's --answer
        if (!HasTerminal && given == null)
            throw new PSInvalidOperationException($"there is no terminal to answer \"{message?.ReplaceLineEndings(" ")}\": pass -Force or -Confirm:$false");
        var labels = choices.Select(choice => choice.Label.Replace("&", "")).ToList();
        var keys = choices.Select(choice => choice.Label.Substring(choice.Label.IndexOf('&') + 1, 1).ToUpperInvariant()).ToList();
        WriteLine($"{caption}\n{message}");
        while (true)
        {
            Write(string.Join("  ", keys.Zip(labels, (key, label) => $"[{key}] {label}")) + (defaultChoice < 0 ? ": " : $" (default is \"{keys[defaultChoice]}\"): "));
            if (given != null) WriteLine(given);
            var answer = (given ?? ReadLine())?.Trim()
                ?? throw new PSInvalidOperationException("the input ended without an answer");
            given = null;
            var chosen = answer == "" ? defaultChoice
                : Math.Max(keys.FindIndex(key => Names.Same(key, answer)), labels.FindIndex(label => Names.Same(label, answer)));
            if (chosen >= 0) return chosen;
        }
    }

    /// <summary>A script that passes -Confirm has an operator. Any other question may be its author's oversight.</summary>
    static bool IsConfirmationWanted() => Internals.RunningCommand() is PSCmdlet cmdlet
        && cmdlet.MyInvocation.BoundParameters.GetValueOrDefault("Confirm") is SwitchParameter { IsPresent: true };

    public override PSCredential PromptForCredential(string caption, string message, string userName, string targetName)
    {
        if (string.IsNullOrEmpty(userName))
        {
            Write("User: ");
            userName = ReadLine();
        }
        if (string.IsNullOrEmpty(userName)) return null;
        Write($"Password for user {userName}: ");
        return new PSCredential(userName, ReadLineAsSecureString());
    }

    public override PSCredential PromptForCredential(string caption, string message, string userName, string targetName,
        PSCredentialTypes allowedCredentialTypes, PSCredentialUIOptions options) => PromptForCredential(caption, message, userName, targetName);

    bool HasTerminal => !report.AsJson && !Console.IsInputRedirected;
}
