using System.Collections;

namespace Hvlab.Windows;

/// <summary>Gives PowerShell's own cmdlets the alias of a network path, as their arguments are bound. See NetworkPaths.</summary>
/// <remarks>It also resolves .. where PowerShell would not know the root of the drive. See ParentFolders.</remarks>
static class PathParameters
{
    const string Provider = "FileSystem::";

    static readonly string[] ParameterNames = ["Path", "LiteralPath", "FilePath", "Destination", "Root", "OutputDirectory", "Attachments"];
    static readonly HashSet<Type> prepared = [typeof(JoinPathCommand), typeof(SplitPathCommand)]; // these two work on the text alone

    /// <summary>Call this before a cmdlet's first use. The change holds for all runspaces.</summary>
    public static void Prepare(CmdletInfo cmdlet)
    {
        if (cmdlet.ImplementingType is not { Namespace: "Microsoft.PowerShell.Commands" or "Hvlab.Windows" } type) return;
        lock (prepared)
        {
            if (prepared.Add(type)) Internals.TransformArguments(cmdlet, cmdlet.Name == "Import-Module" ? ["Name"] : ParameterNames, new ToAliasAttribute());
        }
    }

    sealed class ToAliasAttribute : ArgumentTransformationAttribute
    {
        public override object Transform(EngineIntrinsics engineIntrinsics, object inputData)
        {
            if (Unwrap(inputData) is not IList list) return Translate(inputData);
            var items = list.Cast<object>().ToArray();
            return Array.Exists(items, item => Translated(item) != null) ? Array.ConvertAll(items, Translate) : inputData;
        }

        static object Unwrap(object value) => (value as PSObject)?.BaseObject ?? value;

        static object Translate(object value) => Translated(value) ?? value;

        /// <summary>The path to use in place of an argument, or null.</summary>
        static string Translated(object value)
        {
            var path = Unwrap(value) switch
            {
                string text => text,
                System.IO.FileSystemInfo or PathInfo => SystemDrive.ToWindows(value.ToString()),
                _ => "",
            };
            var start = path.IndexOf(Provider, StringComparison.OrdinalIgnoreCase);
            if (start >= 0) path = path[(start + Provider.Length)..];
            if (NetworkPaths.IsNetworkPath(path)) return NetworkPaths.ToAlias(path);
            if (!ParentFolders.AreIn(path)) return null;
            // After the provider's name, PowerShell takes C: for a folder and not for its drive.
            var resolved = start >= 0 ? StandIns.Argument(path) : ParentFolders.Resolve(path);
            return resolved == path ? null : resolved;
        }
    }
}
