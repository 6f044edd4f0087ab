using System.IO;
using Hvlab.Windows;

namespace Ansible
{
    /// <summary>Describes symbolic links for win_stat. A hard link is reported as a plain file.</summary>
    public static class LinkUtil
    {
        public sealed record Link(string Type, string TargetPath, string AbsolutePath);

        public static Link GetLinkInfo(string path)
        {
            var file = new FileInfo(SystemDrive.ToReal(path));
            if (file.LinkTarget is not { } target) return null;
            var absolute = Path.GetFullPath(SystemDrive.ToReal(target), file.DirectoryName);
            return new("SymbolicLink", SystemDrive.ToWindows(target), SystemDrive.ToWindows(absolute));
        }
    }
}

namespace Ansible.Command
{
    /// <summary>Deletes links for win_file.</summary>
    public static class SymLinkHelper
    {
        public static void DeleteFile(string path) => File.Delete(SystemDrive.ToReal(path));
        public static void DeleteDirectory(string path) => DeleteFile(path);
    }
}

namespace Ansible.Privilege
{
    /// <summary>A session has none of Windows' privileges, so win_stat does not try to enable one.</summary>
    public static class PrivilegeUtil
    {
        public static bool CheckPrivilegeName(string name) => name.StartsWith("Se") && name.EndsWith("Privilege");
        public static int GetCurrentProcess() => Environment.ProcessId;
        public static Dictionary<string, Enum> GetAllPrivilegeInfo(object process) => [];
    }
}
