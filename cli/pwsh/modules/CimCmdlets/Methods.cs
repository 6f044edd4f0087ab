using System.Collections;

namespace Hvlab.Cim;

[Cmdlet(VerbsLifecycle.Invoke, "CimMethod", SupportsShouldProcess = true)]
[Help("Calls a method of a cluster group, resource or node from Get-CimInstance.", Examples =
    ["Get-CimInstance -Namespace root/MSCluster MSCluster_ResourceGroup | Invoke-CimMethod -MethodName GetPreferredOwners"])]
public sealed class InvokeCimMethodCommand : HvlabCmdlet
{
    /// <param name="Call">Takes the API, the instance's name and the arguments. Returns the output NodeNames, if the method has it.</param>
    sealed record Method(string Class, string Name, Func<Api, string, IDictionary, string[]> Call);

    static readonly Method[] Methods =
    [
        new("MSCluster_ResourceGroup", "GetPreferredOwners", (api, name, _) => api.Get($"/groups/{name}").Strings("preferred_owners")),
        new("MSCluster_ResourceGroup", "SetPreferredOwners", (api, name, arguments) =>
            NoOutput(api.Patch($"/groups/{name}", new { settings = new { PreferredOwners = NodeNames(arguments) } }))),
        new("MSCluster_Resource", "GetPossibleOwners", (api, name, _) => api.Get($"/resources/{name}").Strings("possible_owners")),
        new("MSCluster_Node", "Pause", (api, name, _) => NoOutput(api.Post($"/nodes/{name}/pause"))),
        new("MSCluster_Node", "Resume", (api, name, _) => NoOutput(api.Post($"/nodes/{name}/resume"))),
    ];

    [Parameter(Position = 0, Mandatory = true, ValueFromPipeline = true, HelpMessage = "An instance from Get-CimInstance.")]
    [Alias("CimInstance")]
    public PSObject InputObject { get; set; }

    [Parameter(Position = 1, HelpMessage = "The method's arguments, by name.")]
    public IDictionary Arguments { get; set; }

    [Parameter(Position = 2, Mandatory = true, HelpMessage = "The method.")]
    [Alias("Name")]
    public string MethodName { get; set; }

    static string[] NoOutput(JsonNode reply) => null;

    static string[] NodeNames(IDictionary arguments) => arguments?["NodeNames"] is { } names
        ? LanguagePrimitives.ConvertTo<string[]>(names)
        : throw new HvlabException("bad-request", "The method needs -Arguments @{ NodeNames = ... }", ErrorCategory.InvalidArgument);

    protected override void Process()
    {
        var type = InputObject.TypeNames[0].Split('/')[^1];
        var method = Array.Find(Methods, one => one.Class == type && Names.Same(one.Name, MethodName))
            ?? throw new HvlabException("invalid-method",
                $"hvlab has no method {MethodName} of {type}, only {string.Join(", ", Methods.Select(one => $"{one.Class}.{one.Name}"))}",
                ErrorCategory.NotImplemented, MethodName).WithHResult(0x8004102E);
        if (Arguments?.Keys.Cast<object>().FirstOrDefault(key => method.Name != "SetPreferredOwners" || !Names.Same($"{key}", "NodeNames")) is { } extra)
            throw new HvlabException("bad-request", $"{type}.{method.Name} takes no argument {extra} in hvlab", ErrorCategory.InvalidArgument, extra);
        var (name, node) = ($"{InputObject.Properties["Name"]?.Value}", $"{InputObject.Properties["PSComputerName"]?.Value}");
        if (!method.Name.StartsWith("Get") && !ShouldProcess(name, method.Name)) return;
        Node.RequireReachable(node);
        var names = method.Call((Api.OfNode(node) ?? Api.Session).RequiringQuorum, name, Arguments);
        var result = new PSObject();
        // WMI gives null for an empty list.
        if (names != null) result.Properties.Add(new PSNoteProperty("NodeNames", names.Length == 0 ? null : names));
        result.Properties.Add(new PSNoteProperty("PSComputerName", node));
        WriteObject(result);
    }
}
