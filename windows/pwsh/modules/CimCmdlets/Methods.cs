using System.Collections;

namespace Hvlab.Cim;

/// <summary>A method of a WMI class.</summary>
/// <param name="Parameters">Their names, in the order in which a WMI object takes them.</param>
/// <param name="Run">Takes the instance and the arguments, and returns the output parameters.</param>
public sealed record Method(string Class, string Name, string[] Parameters, Func<Located, Dictionary<string, object>, Instance> Run)
{
    static readonly Method[] All =
    [
        new("MSCluster_ResourceGroup", "GetPreferredOwners", [], (group, _) => NodeNames(group, "preferred")),
        new("MSCluster_ResourceGroup", "SetPreferredOwners", ["NodeNames"], (group, arguments) =>
            Change(group, (api, name) => api.Patch($"/groups/{name}", new { settings = new { PreferredOwners = NodeNames(arguments) } }))),
        new("MSCluster_Resource", "GetPossibleOwners", [], (resource, _) => NodeNames(resource, "possible")),
        new("MSCluster_Node", "Pause", [], (node, _) => Change(node, (api, name) => api.Post($"/nodes/{name}/pause"))),
        new("MSCluster_Node", "Resume", [], (node, _) => Change(node, (api, name) => api.Post($"/nodes/{name}/resume"))),
        new("Msvm_VirtualSystemManagementService", "GetSummaryInformation", ["SettingData", "RequestedInformation"], (service, arguments) =>
            VirtualizationClasses.Summaries(service, LanguagePrimitives.ConvertTo<string[]>(arguments.GetValueOrDefault("SettingData")))),
    ];

    public static Method Find(string type, string name) => Array.Find(All, one => one.Class == type && Names.Same(one.Name, name))
        ?? throw new HvlabException("invalid-method",
            $"hvlab has no method {name} of {type}, only {string.Join(", ", All.Select(one => $"{one.Class}.{one.Name}"))}",
            ErrorCategory.NotImplemented, name).WithHResult(0x8004102E);

    /// <summary>Give a WMI object the methods of its class.</summary>
    internal static void AddAll(PSObject target, string type)
    {
        foreach (var method in All.Where(one => one.Class == type))
            target.Methods.Add(new PSScriptMethod(method.Name, ScriptBlock.Create($"[Hvlab.Cim.Method]::Find('{type}', '{method.Name}').CallInOrder($this, $args)")));
    }

    public PSObject CallInOrder(RepositoryObject target, object[] arguments) =>
        Call(target, arguments.Select((value, at) => (Parameters.ElementAtOrDefault(at) ?? $"number {at + 1}", value)));

    internal PSObject Call(RepositoryObject target, IEnumerable<(string Name, object Value)> arguments)
    {
        if (arguments.FirstOrDefault(one => !Parameters.Any(name => Names.Same(name, one.Name))).Name is { } extra)
            throw new HvlabException("bad-request", $"{Class}.{Name} takes no argument {extra} in hvlab", ErrorCategory.InvalidArgument, extra)
            {
                IsLabLimit = true,
            };
        var instance = Repository.Get(target.HvlabPath);
        var result = new PSObject();
        foreach (var (name, value) in Run(instance, arguments.ToDictionary(StringComparer.OrdinalIgnoreCase)))
            result.Properties.Add(new PSNoteProperty(name, Repository.Convert(value, target is ManagementObject)));
        result.Properties.Add(new PSNoteProperty("PSComputerName", instance.Node));
        return result;
    }

    static Instance Change(Located instance, Action<Api, string> request)
    {
        request(ClusterClasses.ApiOf(instance.Node), instance.Instance.Values("Name")[0]);
        return [];
    }

    // WMI gives null for an empty list.
    static Instance NodeNames(Located instance, string link) => new() { { "NodeNames", instance.Instance.Values(link) is [_, ..] names ? names : null } };

    static string[] NodeNames(Dictionary<string, object> arguments) => arguments.GetValueOrDefault("NodeNames") is { } names
        ? LanguagePrimitives.ConvertTo<string[]>(names)
        : throw new HvlabException("bad-request", "The method needs -Arguments @{ NodeNames = ... }", ErrorCategory.InvalidArgument);
}

[Cmdlet(VerbsLifecycle.Invoke, "CimMethod", SupportsShouldProcess = true)]
[Help("Calls a method of an instance from Get-CimInstance.", Examples =
    ["Get-CimInstance -Namespace root/MSCluster MSCluster_ResourceGroup | Invoke-CimMethod -MethodName GetPreferredOwners"])]
public sealed class InvokeCimMethodCommand : HvlabCmdlet
{
    [Parameter(Position = 0, Mandatory = true, ValueFromPipeline = true, HelpMessage = "An instance from Get-CimInstance.")]
    [Alias("CimInstance")]
    public RepositoryObject InputObject { get; set; }

    [Parameter(Position = 1, HelpMessage = "The method's arguments, by name.")]
    public IDictionary Arguments { get; set; }

    [Parameter(Position = 2, Mandatory = true, HelpMessage = "The method.")]
    [Alias("Name")]
    public string MethodName { get; set; }

    protected override void Process()
    {
        var method = Method.Find(InputObject.HvlabPath.ClassName, MethodName);
        if (method.Name.StartsWith("Get") || ShouldProcess(InputObject.HvlabPath.RelativePath, method.Name))
            WriteObject(method.Call(InputObject, Arguments?.Keys.Cast<object>().Select(key => ($"{key}", Arguments[key])) ?? []));
    }
}
