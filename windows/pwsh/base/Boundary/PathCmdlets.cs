using System.IO;
using Builtin = Microsoft.PowerShell.Commands;

namespace Hvlab.Windows;

// The cmdlets that write paths. On Linux they would write C:/a, or the folder behind it.

[Cmdlet(VerbsCommon.Join, "Path"), OutputType(typeof(string))]
public sealed class JoinPathCommand : Builtin.JoinPathCommand
{
    protected override void ProcessRecord()
    {
        Path = Array.ConvertAll(Path, NetworkPaths.AliasText);
        var mayLeaveDrive = Resolve && Array.Exists(Path, path => SystemDrive.TopOf(path) != null);
        PathCmdlets.Translate(this, mayLeaveDrive ? JoinAndResolve : base.ProcessRecord, Path);
    }

    void JoinAndResolve()
    {
        var joined = new List<string>();
        Resolve = false;
        try { Internals.RedirectOutput(this, base.ProcessRecord, (path, _) => joined.Add(ParentFolders.Resolve($"{path}"))); }
        finally { Resolve = true; }
        foreach (var path in joined)
        {
            try { WriteObject(SessionState.Path.GetResolvedPSPathFromPSPath(path).Select(found => found.Path), enumerateCollection: true); }
            catch (ItemNotFoundException error) { WriteError(new ErrorRecord(error.ErrorRecord, error)); }
        }
    }
}

[Cmdlet(VerbsCommon.Split, "Path", DefaultParameterSetName = "ParentSet"), OutputType(typeof(string), typeof(bool))]
public sealed class SplitPathCommand : Builtin.SplitPathCommand
{
    protected override void ProcessRecord()
    {
        if (Resolve) Path = Array.ConvertAll(Path, path => ParentFolders.Resolve(NetworkPaths.ToAlias(path)));
        PathCmdlets.Translate(this, base.ProcessRecord, Path);
    }
}

[Cmdlet(VerbsData.Convert, "Path", DefaultParameterSetName = "Path"), OutputType(typeof(string))]
public sealed class ConvertPathCommand : Builtin.ConvertPathCommand
{
    protected override void ProcessRecord() => PathCmdlets.Translate(this, base.ProcessRecord, Path);
}

[Cmdlet(VerbsCommon.Get, "Item", DefaultParameterSetName = "Path")]
public sealed class GetItemCommand : Builtin.GetItemCommand
{
    protected override void ProcessRecord() => Internals.MapOutput(this, base.ProcessRecord, PathCmdlets.TranslateItem);
}

[Cmdlet(VerbsCommon.New, "Item", DefaultParameterSetName = "pathSet", SupportsShouldProcess = true)]
public sealed class NewItemCommand : Builtin.NewItemCommand
{
    protected override void ProcessRecord()
    {
        PathCmdlets.RequireOnDrive(this, Path, Name);
        Internals.MapOutput(this, base.ProcessRecord, PathCmdlets.TranslateItem);
    }
}

[Cmdlet(VerbsCommon.Get, "ChildItem", DefaultParameterSetName = "Items")]
public sealed class GetChildItemCommand : Builtin.GetChildItemCommand
{
    static readonly string[] StrictExtensions = [".vmcx", ".avhdx"];

    protected override void ProcessRecord()
    {
        PathCmdlets.RequireOnDrive(this, Path, Filter);
        string[] patterns = [Filter, .. Path ?? [], .. Include ?? []];
        foreach (var extension in StrictExtensions)
        {
            if (Array.Exists(patterns, pattern => pattern?.EndsWith(extension, StringComparison.OrdinalIgnoreCase) == true) && !Personality.IsStrict)
                Gaps.Record(GapKind.Missing, $"*{extension}", $"VMs have {extension} files only in a strict lab.");
        }
        Internals.MapOutput(this, base.ProcessRecord, item =>
            item.BaseObject is string name && name.Contains('/') && IsOnDrive() ? name.Replace('/', '\\') : PathCmdlets.TranslateItem(item));
    }

    bool IsOnDrive() => GetUnresolvedProviderPathFromPSPath(Path?.FirstOrDefault() ?? "") is var real && Boundary.Show(real) != real;
}

/// <summary>As on Windows, the new name may be a whole path in the item's folder. On Linux, C:\a\b would be one name.</summary>
[Cmdlet(VerbsCommon.Rename, "Item", DefaultParameterSetName = "ByPath", SupportsShouldProcess = true)]
public sealed class RenameItemCommand : Builtin.RenameItemCommand
{
    protected override void ProcessRecord()
    {
        NewName = (NetworkPaths.IsNetworkPath(NewName) ? NetworkPaths.ToAlias(NewName) : SystemDrive.Expand(NewName)).Replace('\\', '/');
        base.ProcessRecord();
    }
}

static class PathCmdlets
{
    const string Provider = @"Microsoft.PowerShell.Core\FileSystem::";

    public static void Translate(Cmdlet cmdlet, Action process, string[] paths) => Internals.MapOutput(cmdlet, process, result =>
        result.BaseObject is not string path ? result
        : Array.TrueForAll(paths, one => one is ['\\', '\\', ..]) ? path.Replace('/', '\\') : Boundary.Show(path));

    /// <summary>Refuse a name or filter that leads out of a folder's drive or share. The provider would just append it.</summary>
    public static void RequireOnDrive(PSCmdlet cmdlet, string[] folders, string name)
    {
        if (!ParentFolders.AreIn(name)) return;
        foreach (var folder in folders is { Length: > 0 } ? folders : ["."])
        {
            var path = $"{cmdlet.GetUnresolvedProviderPathFromPSPath(folder)}/{name.Replace('\\', '/')}";
            if (SystemDrive.TopOf(path) == null || ParentFolders.Resolve(path).TrimEnd('/') == Path.GetFullPath(path).TrimEnd('/')) continue;
            var message = $"{name} leads out of the drive or share of {SystemDrive.ToShown(folder)}: remove a .. from it";
            cmdlet.ThrowTerminatingError(new HvlabException("bad-path", message, ErrorCategory.InvalidArgument, name).ToErrorRecord());
        }
    }

    /// <summary>Change what PathProperties cannot: "$file", and the heading of a listing. PSPath stays, because pipelines bind it.</summary>
    public static object TranslateItem(PSObject item)
    {
        if (item.BaseObject is not FileSystemInfo file || Boundary.Show(file.FullName) == file.FullName) return item;
        Internals.SetText(file, Boundary.Show(file.FullName));
        if (item.Properties["PSParentPath"] is { Value: string parent } note && parent.StartsWith(Provider))
            note.Value = Provider + Boundary.Show(parent[Provider.Length..]);
        return item;
    }
}
