using System.Diagnostics;

namespace Hvlab.Windows;

/// <summary>Tells which operation of .NET or PowerShell a call of libc, or an exception, is part of.</summary>
/// <remarks>Each operation is known by several methods, because the JIT may inline the inner ones.</remarks>
static class Callers
{
    public static bool AreCopying => Include("FileSystem.CopyFile", "File.Copy", "FileInfo.CopyTo", "FileSystemProvider.CopyFileInfoItem");
    public static bool AreReplacing => Include("FileSystem.ReplaceFile", "File.Replace", "FileInfo.Replace");
    public static bool AreMovingItem => Include("FileSystemProvider.MoveFileInfoItem");
    public static bool AreNormalizingPath => Include("NavigationCmdletProvider.NormalizeThePath", "NavigationCmdletProvider.ContractRelativePath");

    static bool Include(params string[] methods)
    {
        foreach (var frame in new StackTrace().GetFrames())
        {
            if (frame.GetMethod() is not { DeclaringType: { } type } method) continue;
            if (methods.Contains($"{type.Name}.{method.Name}")) return true;
            // Further up are the earlier commands of the pipeline, as in Move-Item -PassThru | Remove-Item.
            if (type.Assembly != typeof(object).Assembly && type.Assembly != typeof(Callers).Assembly) break;
        }
        return false;
    }
}
