using System.IO;
using System.Reflection;
using System.Reflection.Emit;

namespace Hvlab.Windows;

/// <summary>Changes what the static members of .NET's types mean in scripts. Compiled code keeps the real ones.</summary>
public static class StandIns
{
    const BindingFlags Static = BindingFlags.Public | BindingFlags.Static | BindingFlags.DeclaredOnly;

    /// <summary>By the name of the real type, so that no assembly is loaded before a script uses it.</summary>
    static readonly Dictionary<string, Type> table = new()
    {
        ["System.Diagnostics.EventLog"] = typeof(Events.EventLogMethods),
        ["System.DirectoryServices.ActiveDirectory.Domain"] = typeof(Domain),
        ["System.IO.Path"] = typeof(WindowsPath),
        ["System.Net.Dns"] = typeof(NodeDns),
        ["System.Net.NetworkInformation.NetworkInterface"] = typeof(NetworkInterfaces),
    };

    /// <summary>Types whose static methods and constructors get their path arguments expanded.</summary>
    /// <remarks>FileCalls would be too late: by then .NET has taken C:/../a for a relative path, and shortened it to a.</remarks>
    static readonly string[] TakingPaths =
    [
        "System.IO.File", "System.IO.Directory", "System.IO.FileInfo", "System.IO.DirectoryInfo", "System.IO.FileStream", "System.IO.StreamReader",
        "System.IO.StreamWriter", "System.IO.Compression.ZipFile", "System.IO.Compression.ZipFileExtensions",
    ];

    /// <summary>Let each public static method of `ours` replace all methods of its name in `real`.</summary>
    public static void Add(Type real, Type ours) => table[real.FullName] = ours;

    internal static void Install()
    {
        // PowerShell compiles [Environment]::OSVersion without asking its tables. So that name means our type, which borrows the other members.
        Internals.ReplaceStaticMembers(type => Methods(type).GroupBy(method => method.Name), type => Borrowed(type).OfType<PropertyInfo>());
        foreach (var name in new[] { "Environment", "System.Environment" }) Internals.RedirectType(name, typeof(NodeEnvironment));
    }

    static IEnumerable<MethodBase> Methods(Type type) => table.TryGetValue(type.FullName ?? "", out var ours) ? ours.GetMethods(Static)
        : TakingPaths.Contains(type.FullName) ? Wrap(type) : Borrowed(type).OfType<MethodBase>();

    static IEnumerable<MemberInfo> Borrowed(Type type) =>
        type == typeof(NodeEnvironment) ? typeof(Environment).GetMembers(Static).Where(member => type.GetMember(member.Name, Static) is []) : [];

    /// <summary>The type's static methods and constructors, those with paths replaced by generated methods that translate them.</summary>
    static IEnumerable<MethodBase> Wrap(Type type)
    {
        var assembly = AssemblyBuilder.DefineDynamicAssembly(new($"Hvlab.{type.Name}"), AssemblyBuilderAccess.Run);
        var wrapper = assembly.DefineDynamicModule(type.Name).DefineType($"Hvlab.{type.Name}", TypeAttributes.Public);
        var wrappable = type.GetMethods(Static).Concat<MethodBase>(type.GetConstructors()).ToLookup(method => !method.IsGenericMethod);
        foreach (var real in wrappable[true])
        {
            var parameters = real.GetParameters();
            var (name, result) = real is MethodInfo method ? (method.Name, method.ReturnType) : ("new", type);
            var ours = wrapper.DefineMethod(name, MethodAttributes.Public | MethodAttributes.Static, result, [.. parameters.Select(one => one.ParameterType)]);
            var code = ours.GetILGenerator();
            foreach (var parameter in parameters)
            {
                var copy = ours.DefineParameter(parameter.Position + 1, parameter.Attributes, parameter.Name);
                if (parameter.HasDefaultValue) copy.SetConstant(parameter.RawDefaultValue);
                code.Emit(OpCodes.Ldarg, (short)parameter.Position);
                if (IsPath(parameter)) code.Emit(OpCodes.Call, typeof(StandIns).GetMethod(nameof(Argument)));
            }
            if (real is ConstructorInfo constructor) code.Emit(OpCodes.Newobj, constructor);
            else code.Emit(OpCodes.Call, (MethodInfo)real);
            if (type == typeof(Directory) && typeof(StandIns).GetMethod(nameof(Result), [result]) is { } translate) code.Emit(OpCodes.Call, translate);
            code.Emit(OpCodes.Ret);
        }
        return wrapper.CreateType().GetMethods(Static).Concat(wrappable[false]);
    }

    static bool IsPath(ParameterInfo parameter) => parameter.ParameterType == typeof(string)
        && (parameter.Name is "path" or "linkPath" || parameter.Name.EndsWith("Name") && parameter.Name != "entryName");

    public static string Argument(string path)
    {
        if (SystemDrive.Current == null) return path;
        var translated = DataDrives.ToMountPath(Node.Current, NetworkPaths.ToAlias(path));
        return translated is ['C' or 'c', ':', ..] ? SystemDrive.Expand(translated) : ParentFolders.Resolve(translated);
    }

    public static string Result(string path) => SystemDrive.ToShown(path);
    public static string[] Result(string[] paths) => Array.ConvertAll(paths, SystemDrive.ToShown);
    public static IEnumerable<string> Result(IEnumerable<string> paths) => paths.Select(SystemDrive.ToShown);
}
