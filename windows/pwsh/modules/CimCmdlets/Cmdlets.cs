using System.Collections;

namespace Hvlab.Cim;

/// <summary>What Get-CimInstance and Get-WmiObject share.</summary>
public abstract class QueryCommand : HvlabCmdlet
{
    [Parameter(ParameterSetName = "Class", Position = 1, HelpMessage = "Only these properties.")]
    public string[] Property { get; set; }

    [Parameter(ParameterSetName = "Class", HelpMessage = "A WQL condition.")]
    public string Filter { get; set; }

    [Parameter(ParameterSetName = "Query", Mandatory = true, HelpMessage = "A WQL query: SELECT, ASSOCIATORS OF or REFERENCES OF.")]
    public string Query { get; set; }

    [Parameter(HelpMessage = @"Such as root\MSCluster or root\virtualization\v2. Default: root\cimv2.")]
    [Alias("NS")]
    public string Namespace { get; set; } = CimClass.DefaultNamespace;

    [Parameter(ValueFromPipelineByPropertyName = true, HelpMessage = "Nodes, or a cluster's name. Default: the session's node.")]
    [Alias("CN", "ServerName")]
    public string[] ComputerName { get; set; }

    protected void Run(string className, string[] computers, bool isWmi) => ForEach(computers ?? [null], computer =>
    {
        var node = Repository.NodeOf(computer);
        WriteObject(Query == null ? Repository.Select(node, Namespace, new(className, Property, Filter), isWmi) : Repository.Run(node, Namespace, Query, isWmi),
            enumerateCollection: true);
    });
}

[Cmdlet(VerbsCommon.Get, "CimInstance", DefaultParameterSetName = "Class")]
[Help("Gets the instances of a CIM class from nodes.", Examples =
[
    "Get-CimInstance Win32_OperatingSystem -ComputerName node1, node2",
    "Get-CimInstance -Namespace root/MSCluster MSCluster_Node -Filter 'State = 0'",
])]
public sealed class GetCimInstanceCommand : QueryCommand
{
    [Parameter(ParameterSetName = "Class", Position = 0, Mandatory = true, HelpMessage = "The class.")]
    public string ClassName { get; set; }

    [Parameter(ValueFromPipeline = true, HelpMessage = "Sessions from New-CimSession, or names of nodes.")]
    public CimSession[] CimSession { get; set; }

    [Parameter(HelpMessage = "Ignored.")]
    [Alias("OT")]
    public uint OperationTimeoutSec { get; set; }

    protected override void Process() => Run(ClassName, ComputerName ?? CimSession?.Select(session => session.ComputerName).ToArray(), isWmi: false);
}

[Cmdlet(VerbsCommon.Get, "CimAssociatedInstance")]
[Help("Gets the instances that are associated with an instance.", Examples =
    ["Get-CimInstance -Namespace root/MSCluster MSCluster_Disk | Get-CimAssociatedInstance -ResultClassName MSCluster_DiskPartition"])]
public sealed class GetCimAssociatedInstanceCommand : HvlabCmdlet
{
    [Parameter(Position = 0, Mandatory = true, ValueFromPipeline = true, HelpMessage = "An instance from Get-CimInstance."), Alias("CimInstance")]
    public RepositoryObject InputObject { get; set; }

    [Parameter(Position = 1, HelpMessage = "Only by this association class.")] public string Association { get; set; }
    [Parameter(HelpMessage = "Only instances of this class.")] public string ResultClassName { get; set; }
    [Parameter(HelpMessage = "Ignored: an instance knows its namespace.")] public string Namespace { get; set; }
    [Parameter(HelpMessage = "Ignored: an instance knows its node."), Alias("CN", "ServerName")] public string[] ComputerName { get; set; }
    [Parameter(HelpMessage = "Ignored: an instance knows its node.")] public CimSession[] CimSession { get; set; }
    [Parameter(HelpMessage = "Ignored: all properties are returned.")] public SwitchParameter KeyOnly { get; set; }

    protected override void Process() => ForEach(
        Cim.Association.Follow(Repository.Get(InputObject.HvlabPath), ResultClassName, Association, null, null).DistinctBy(one => one.Other.Path),
        one => WriteObject(Repository.Present(one.Other, isWmi: false)));
}

[Cmdlet(VerbsCommon.New, "CimInstance")]
[Help("Creates an instance in memory, as DSC resources use them.", Examples = ["New-CimInstance MSFT_KeyValuePair @{ Key = 'a'; Value = 'b' } -ClientOnly"])]
public sealed class NewCimInstanceCommand : HvlabCmdlet
{
    [Parameter(Position = 0, Mandatory = true, HelpMessage = "Any class.")] public string ClassName { get; set; }
    [Parameter(Position = 1, HelpMessage = "Its properties."), Alias("Arguments")] public IDictionary Property { get; set; }
    [Parameter(HelpMessage = "Any namespace.")] public string Namespace { get; set; } = CimClass.DefaultNamespace;
    [Parameter(HelpMessage = "Ignored.")] public string[] Key { get; set; }
    [Parameter(HelpMessage = "Required: WMI is read-only."), Alias("Local")] public SwitchParameter ClientOnly { get; set; }

    protected override void Process()
    {
        if (!ClientOnly) throw new HvlabException("not-supported", "WMI is read-only in hvlab: New-CimInstance needs -ClientOnly", ErrorCategory.NotImplemented);
        var result = PSObject.AsPSObject(CimInstance.At($"{Namespace}:{ClassName}"));
        foreach (var name in Property?.Keys ?? Array.Empty<object>()) result.Properties.Add(new PSNoteProperty($"{name}", Property[name]));
        WriteObject(result);
    }
}

[Cmdlet(VerbsCommon.Get, "WmiObject", DefaultParameterSetName = "Class")]
[Help("Gets the instances of a WMI class from nodes. Times are DMTF strings.", Examples =
    ["Get-WmiObject Win32_Volume -Filter \"FileSystem = 'CSVFS'\""])]
public sealed class GetWmiObjectCommand : QueryCommand
{
    [Parameter(ParameterSetName = "Class", Position = 0, Mandatory = true, HelpMessage = "The class.")]
    [Alias("ClassName")]
    public string Class { get; set; }

    [Parameter(HelpMessage = "Ignored: nodes have no accounts.")]
    [Credential]
    public PSCredential Credential { get; set; }

    [Parameter(HelpMessage = "Ignored.")]
    public string Authentication { get; set; }

    [Parameter(HelpMessage = "Ignored.")]
    public string Impersonation { get; set; }

    [Parameter(HelpMessage = "Ignored.")]
    public SwitchParameter EnableAllPrivileges { get; set; }

    protected override void Process() => Run(Class, ComputerName, isWmi: true);
}

[Cmdlet(VerbsCommon.New, "CimSessionOption")]
[Help("Creates options for New-CimSession. They have no effect: a session uses no protocol.", Examples = ["New-CimSessionOption -Protocol Dcom"])]
public sealed class NewCimSessionOptionCommand : PSCmdlet
{
    [Parameter(ValueFromRemainingArguments = true, HelpMessage = "Ignored.")]
    public object[] Arguments { get; set; }

    protected override void ProcessRecord() => WriteObject(new ConnectionOptions());
}

[Cmdlet(VerbsCommon.New, "CimSession")]
[OutputType(typeof(CimSession))]
[Help("Creates sessions for the -CimSession parameter.", Examples = ["New-CimSession node1 | Get-CimInstance Win32_Volume"])]
public sealed class NewCimSessionCommand : HvlabCmdlet
{
    [Parameter(Position = 0, ValueFromPipelineByPropertyName = true, HelpMessage = "Nodes. Default: the session's.")]
    [Alias("CN", "ServerName")]
    public string[] ComputerName { get; set; } = ["localhost"];

    [Parameter(Position = 1, HelpMessage = "Ignored: nodes have no accounts.")]
    [Credential]
    public PSCredential Credential { get; set; }

    [Parameter(HelpMessage = "Ignored.")] public object SessionOption { get; set; }
    [Parameter(HelpMessage = "Ignored.")] public string Authentication { get; set; }
    [Parameter(HelpMessage = "Ignored."), Alias("OT")] public uint OperationTimeoutSec { get; set; }

    protected override void Process() => ForEach(ComputerName, name => WriteObject(CimSession.Create(name)));
}

[Cmdlet(VerbsCommon.Remove, "CimSession")]
[Help("Ends CIM sessions. They hold no connection, so there is nothing to release.", Examples = ["New-CimSession node1 | Remove-CimSession"])]
public sealed class RemoveCimSessionCommand : PSCmdlet
{
    [Parameter(Position = 0, Mandatory = true, ValueFromPipeline = true, HelpMessage = "The sessions.")]
    public CimSession[] CimSession { get; set; }
}
