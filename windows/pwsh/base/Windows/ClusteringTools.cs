using System.IO;

namespace Hvlab.Windows;

/// <summary>Keeps Get-Command and Get-Module from finding FailoverClusters on a node without the feature.</summary>
/// <remarks>
/// Before one of them runs there, PSModulePath is pointed at a folder of links to the other modules.
/// Import-Module and `#requires` get the real folder back, because its error names the remedy.
/// </remarks>
static class ClusteringTools
{
    const string Module = "FailoverClusters", Links = "without-clustering";

    public static void Install(SessionState session)
    {
        var commands = session.InvokeCommand;
        commands.PostCommandLookupAction += (_, lookup) =>
        {
            if (lookup.Command is CmdletInfo { Name: "Get-Command" or "Get-Module" } && IsMissing()) Hide(commands);
            else if (lookup.Command is ExternalScriptInfo or CmdletInfo { Name: "Get-Command" or "Get-Module" or "Import-Module" }) Show();
        };
        commands.CommandNotFoundAction += (_, lookup) =>
        {
            var name = lookup.CommandName.Split('\\')[^1];
            if (!Array.Exists(ModulePath.Folders, IsLinks) || !IsExported(name)) return;
            if (IsMissing()) lookup.Command = new CmdletInfo(name, typeof(FeatureMissingCommand));
            else lookup.Command = commands.InvokeScript("Get-Command $args[0]", name).FirstOrDefault()?.BaseObject as CommandInfo;
        };
    }

    static bool IsLinks(string folder) => folder.Contains($"/{Links}-") && folder.EndsWith("/modules");

    static string ManifestIn(string folder) => $"{folder}/{Module}/{Module}.psd1";

    /// <summary>The real folder for an entry of PSModulePath, which a parent process may have replaced.</summary>
    static string Real(string folder) => IsLinks(folder) && new FileInfo($"{Path.GetDirectoryName(folder)}/base").LinkTarget is { } target
        ? $"{Path.GetDirectoryName(target)}/modules"
        : folder;

    static bool IsExported(string command) => ModulePath.Folders.Select(folder => ManifestIn(Real(folder))).Any(manifest =>
        command.Contains('-') && File.Exists(manifest) && File.ReadAllText(manifest).Contains($"'{command}'", StringComparison.OrdinalIgnoreCase));

    static bool IsMissing()
    {
        try
        {
            return Node.IsChosen && Node.LacksClusteringFeature(Api.Lab.ListOnce($"/installations"));
        }
        catch (HvlabException)
        {
            return false; // commands can be looked up without a lab
        }
    }

    static void Show()
    {
        if (Array.Exists(ModulePath.Folders, IsLinks)) ModulePath.Folders = [.. ModulePath.Folders.Select(Real)];
    }

    static void Hide(CommandInvocationIntrinsics commands)
    {
        // Calling one of its cmdlets has imported the module, so that the cmdlet could report the missing feature.
        commands.InvokeScript($"Remove-Module {Module} -Force -ErrorAction Ignore -WhatIf:$false -Verbose:$false");
        ModulePath.Folders = [.. ModulePath.Folders.Select(folder => File.Exists(ManifestIn(folder)) ? LinksTo(folder.TrimEnd('/')) : folder)];
    }

    static string LinksTo(string modules)
    {
        var root = Path.Combine(Modules.Cache, $"{Links}-{Names.StableId(modules):N}");
        Directory.CreateDirectory($"{root}/modules");
        var others = Directory.GetDirectories(modules).Select(Path.GetFileName).Where(name => name != Module);
        foreach (var path in others.Select(name => $"modules/{name}").Append("base"))
        {
            try
            {
                Directory.CreateSymbolicLink($"{root}/{path}", $"{Path.GetDirectoryName(modules)}/{path}");
            }
            catch (IOException) when (Path.Exists($"{root}/{path}"))
            {
                // An earlier session made it.
            }
        }
        return $"{root}/modules";
    }
}

/// <summary>Stands in for the cluster cmdlets while their module is hidden, and fails as they do.</summary>
[Cmdlet("Invoke", "ClusterCmdlet")]
public sealed class FeatureMissingCommand : HvlabCmdlet
{
    [Parameter(ValueFromPipeline = true)]
    public PSObject InputObject { get; set; }

    [Parameter(ValueFromRemainingArguments = true)]
    public object[] Arguments { get; set; }

    protected override void BeginProcessing() => Try(() => throw Node.ClusteringFeatureMissing());

    protected override void Process() { }
}
