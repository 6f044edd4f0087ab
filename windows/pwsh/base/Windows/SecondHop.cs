using System.Collections.Concurrent;
using System.Text.RegularExpressions;

namespace Hvlab.Windows;

/// <summary>A remote session has no credentials with which to reach a further computer, unless CredSSP has delegated them.</summary>
public static class SecondHop
{
    /// <summary>How the session was authenticated. It is not set at a node's console. windows/winrm/io/shells.py sets it too.</summary>
    internal const string LogonVariable = "HVLAB_LOGON";

    const string NetworkLogon = "network", DelegatedLogon = "credssp";
    const string Remedy = "run Enable-WSManCredSSP and connect with CredSSP";
    const uint AccessDenied = 0x80070005;

    static readonly ConcurrentDictionary<string, bool> mappedWithCredential = new();

    internal static bool LacksCredentials => Environment.GetEnvironmentVariable(LogonVariable) == NetworkLogon;

    /// <summary>Before the session reaches a node as its own user.</summary>
    public static void Check(string node)
    {
        if (!LacksCredentials || Names.Same(node, Node.Current)) return;
        Refuse("second-hop", node, $"a remote session on {Node.Current} has no credentials for a second hop to {node}: pass -Credential, or {Remedy}");
    }

    /// <summary>The same, if the running cmdlet was given this name. An object that came from another node keeps its connection.</summary>
    internal static void CheckArgument(string name, string node)
    {
        if (IsNamedWithoutCredential(name)) Check(node);
    }

    /// <summary>A cluster's name leads to the node that owns it.</summary>
    public static void CheckCluster(string name)
    {
        if (Node.MeansLocal(name) || !IsNamedWithoutCredential(name)) return;
        string owner;
        try { owner = Node.Find(name); }
        catch (HvlabException) { return; } // the cmdlet reports a cluster that does not answer
        if (owner != null) Check(owner);
    }

    /// <summary>Before a file call on a node's share. Once a drive was mapped with credentials, they serve all shares of that node.</summary>
    internal static void CheckShare(string node)
    {
        if (!LacksCredentials || mappedWithCredential.ContainsKey(node)) return;
        // New-PSDrive is PowerShell's own, so only its statement shows that it has -Credential, or a splat that may hold it.
        var isMapping = Regex.IsMatch(ScriptPlace.RunningStatement()?.Text ?? "", @"(?is)\bNew-PSDrive\b.*\s(-Cred|@\w)");
        if (isMapping) mappedWithCredential[node] = true;
        else Check(node);
    }

    /// <summary>Before a cmdlet that itself connects to the other nodes.</summary>
    internal static void CheckCmdlet(string cmdlet)
    {
        if (LacksCredentials) Refuse("second-hop", cmdlet, $"{cmdlet} makes a second hop, for which a remote session has no credentials: {Remedy}");
    }

    /// <summary>Check that a remoting cmdlet may open a session. Returns the value of LogonVariable for that session.</summary>
    internal static string LogOn(PSCmdlet cmdlet, string computerName, string node)
    {
        var arguments = cmdlet.MyInvocation.BoundParameters;
        if (!HasCredential(arguments)) Check(node);
        if (!Names.Same(arguments.GetValueOrDefault("Authentication")?.ToString(), "CredSSP")) return NetworkLogon;
        var problem = !HasCredential(arguments) ? "CredSSP delegates only credentials that are passed: add -Credential"
            : !new CredSsp(Node.Current).DelegatesTo(computerName)
                ? $"{Node.Current} does not delegate credentials to {computerName}: run Enable-WSManCredSSP -Role Client -DelegateComputer {computerName}"
            : !new CredSsp(node).IsServer ? $"{node} does not accept CredSSP: run Enable-WSManCredSSP -Role Server there"
            : null;
        if (problem != null) Refuse("credssp-disabled", node, problem);
        return DelegatedLogon;
    }

    static bool IsNamedWithoutCredential(string name) =>
        LacksCredentials && Call.RunningArguments is { } arguments && !HasCredential(arguments)
        && arguments.Values.SelectMany(value => value as object[] ?? [value])
            .Select(value => (value as PSObject)?.BaseObject ?? value)
            .Any(value => value is not Cim.CimSession { IsAuthenticated: true } && value?.ToString() == name);

    static bool HasCredential(Dictionary<string, object> arguments) => arguments.Any(argument =>
        argument.Key.EndsWith("Credential", StringComparison.OrdinalIgnoreCase) && argument.Value != null && !PSCredential.Empty.Equals(argument.Value));

    static void Refuse(string code, string target, string problem) => Personality.Refuse(
        $"{code} {target}", new HvlabException(code, $"Access is denied: {problem}.", ErrorCategory.PermissionDenied, target).WithHResult(AccessDenied));
}
