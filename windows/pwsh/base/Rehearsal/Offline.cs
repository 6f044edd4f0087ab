#nullable enable
using System.Net.Mail;
using System.Threading;
using System.Threading.Tasks;

namespace Hvlab.Rehearsal;

/// <summary>An offline rehearsal: mail and web requests go to the journal instead of being sent.</summary>
public static class Offline
{
    const int RecordsMax = 1000;

    static readonly HashSet<(string, ScriptPlace)> recorded = [];

    /// <summary>The line of the latest web cmdlet, which sends its request from another thread.</summary>
    static readonly AsyncLocal<ScriptPlace?> webCall = new();

    internal static bool IsOn { get; } = Environment.GetEnvironmentVariable("HVLAB_OFFLINE") == "1";

    internal static void Install(SessionState session)
    {
        if (!IsOn) return;
        session.InvokeCommand.PostCommandLookupAction += (_, lookup) =>
        {
            // In Windows PowerShell these are aliases.
            if (lookup.Command is ApplicationInfo && lookup.CommandName is "curl" or "wget")
                lookup.Command = session.InvokeCommand.GetCommand("Invoke-WebRequest", CommandTypes.Cmdlet);
            if (((lookup.Command as AliasInfo)?.ResolvedCommand ?? lookup.Command) is not CmdletInfo cmdlet) return;
            if (cmdlet.Name == "Send-MailMessage") lookup.CommandScriptBlock = MailRecorder(cmdlet);
            if (cmdlet.Name is not ("Invoke-WebRequest" or "Invoke-RestMethod")) return;
            webCall.Value = ScriptPlace.Current;
            WebRecorder.OverrideProxy(cmdlet);
        };
    }

    /// <summary>A function with the cmdlet's parameters, so that a wrong call still fails.</summary>
    static ScriptBlock MailRecorder(CmdletInfo cmdlet)
    {
        var metadata = new CommandMetadata(cmdlet);
        return ScriptBlock.Create($$"""
            {{ProxyCommand.GetCmdletBindingAttribute(metadata)}}
            param({{ConvertLikeAttribute.ParamBlockOf(cmdlet)}})
            process { [Hvlab.Rehearsal.Offline]::RecordMail($To -join ', ', $Subject) }
            """);
    }

    public static void RecordMail(string recipients, string? subject) => Record($"mail to {recipients}: {subject}");

    /// <summary>Record a request once for each line.</summary>
    internal static void Record(string request)
    {
        var place = ScriptPlace.Frames.Any() ? ScriptPlace.Current : webCall.Value ?? ScriptPlace.Current;
        lock (recorded)
        {
            if (recorded.Count >= RecordsMax || !recorded.Add((request, place))) return;
        }
        Journal.Append("requests", new JsonObject { ["request"] = request }, place);
    }
}

/// <summary>Stands in scripts for .NET's class of this name.</summary>
public sealed class SmtpClient : System.Net.Mail.SmtpClient
{
    public SmtpClient() { }
    public SmtpClient(string? host) : base(host) { }
    public SmtpClient(string? host, int port) : base(host, port) { }

    public new void Send(MailMessage message) => Offline.RecordMail($"{message.To}", message.Subject);
    public new void Send(string from, string to, string? subject, string? body) => Offline.RecordMail(to, subject);
    public new void SendAsync(MailMessage message, object? token) => Send(message);

    public new void SendAsync(string from, string to, string? subject, string? body, object? token) =>
        Send(from, to, subject, body);

    public new Task SendMailAsync(MailMessage message) => SendMailAsync(message, default);

    public new Task SendMailAsync(string from, string to, string? subject, string? body) =>
        SendMailAsync(from, to, subject, body, default);

    public new Task SendMailAsync(MailMessage message, CancellationToken cancellation)
    {
        Send(message);
        return Task.CompletedTask;
    }

    public new Task SendMailAsync(
        string from, string to, string? subject, string? body, CancellationToken cancellation)
    {
        Send(from, to, subject, body);
        return Task.CompletedTask;
    }
}
