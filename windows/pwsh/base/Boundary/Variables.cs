using System.Management.Automation.Provider;
using System.Text.RegularExpressions;

namespace Hvlab.Windows;

/// <summary>Names of environment variables, which ignore case on Windows. The runtime's own copy of the environment cannot be made to.</summary>
public static class Variables
{
    /// <summary>The spelling under which a variable exists. An exact match wins, so http_proxy and HTTP_PROXY stay apart.</summary>
    public static string Spelling(string name) => string.IsNullOrEmpty(name) || Environment.GetEnvironmentVariable(name) != null ? name
        : Environment.GetEnvironmentVariables().Keys.Cast<string>().Where(one => one.Equals(name, StringComparison.OrdinalIgnoreCase)).Min(StringComparer.Ordinal) ?? name;

    public static string Get(string name) => Environment.GetEnvironmentVariable(Spelling(name));

    public static string Expand(string text) => Regex.Replace(text, "%([^%]+)%", match => Get(match.Groups[1].Value) ?? match.Value);
}

/// <summary>Env: and $env:. PowerShell's provider is sealed, so this one corrects the name and passes each call on to it.</summary>
[CmdletProvider(Name, ProviderCapabilities.ShouldProcess)]
public sealed class VariableProvider : ContainerCmdletProvider, IContentCmdletProvider
{
    public const string Name = "Environment";

    protected override System.Collections.ObjectModel.Collection<PSDriveInfo> InitializeDefaultDrives() => [new("Env", ProviderInfo, "", "Environment variables", null)];
    protected override bool IsValidPath(string path) => !string.IsNullOrEmpty(path);
    protected override bool ItemExists(string path) => (bool)Pass(nameof(ItemExists), path);
    protected override bool HasChildItems(string path) => (bool)Pass(nameof(HasChildItems), path);
    protected override void GetItem(string path) => Pass(nameof(GetItem), path);
    protected override void SetItem(string path, object value) => Pass(nameof(SetItem), path, value);
    protected override void ClearItem(string path) => Pass(nameof(ClearItem), path);
    protected override void NewItem(string path, string type, object value) => Pass(nameof(NewItem), path, type, value);
    protected override void RemoveItem(string path, bool recurse) => Pass(nameof(RemoveItem), path, recurse);
    protected override void RenameItem(string path, string name) => Pass(nameof(RenameItem), path, name);
    protected override void CopyItem(string path, string to, bool recurse) => Pass(nameof(CopyItem), path, Variables.Spelling(to), recurse);
    protected override void GetChildItems(string path, bool recurse) => Pass(nameof(GetChildItems), path, recurse);
    protected override void GetChildNames(string path, ReturnContainers containers) => Pass(nameof(GetChildNames), path, containers);
    public IContentReader GetContentReader(string path) => (IContentReader)Pass(nameof(GetContentReader), path);
    public IContentWriter GetContentWriter(string path) => (IContentWriter)Pass(nameof(GetContentWriter), path);
    public void ClearContent(string path) => Pass(nameof(ClearContent), path);
    public object GetContentReaderDynamicParameters(string path) => null;
    public object GetContentWriterDynamicParameters(string path) => null;
    public object ClearContentDynamicParameters(string path) => null;

    object Pass(string method, string name, params object[] rest) =>
        Internals.CallProvider(new Microsoft.PowerShell.Commands.EnvironmentProvider(), this, method, [Variables.Spelling(name), .. rest]);
}
