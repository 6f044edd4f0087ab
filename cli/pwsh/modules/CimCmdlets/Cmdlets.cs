using System.Globalization;

namespace Hvlab.Cim;

/// <summary>What Get-CimInstance and Get-WmiObject share. Their results are custom objects, because Linux has no CIM library.</summary>
public abstract class QueryCommand : HvlabCmdlet
{
    [Parameter(ParameterSetName = "Class", Position = 1, HelpMessage = "Only these properties.")]
    public string[] Property { get; set; }

    [Parameter(ParameterSetName = "Class", HelpMessage = "A WQL condition.")]
    public string Filter { get; set; }

    [Parameter(ParameterSetName = "Query", Mandatory = true, HelpMessage = "A WQL query: SELECT ... FROM ... WHERE ...")]
    public string Query { get; set; }

    [Parameter(HelpMessage = @"root\cimv2, the default, or root\MSCluster.")]
    [Alias("NS")]
    public string Namespace { get; set; } = CimClass.DefaultNamespace;

    [Parameter(ValueFromPipelineByPropertyName = true, HelpMessage = "Nodes, or a cluster's name. Default: the session's node.")]
    [Alias("CN", "ServerName")]
    public string[] ComputerName { get; set; }

    protected void Run(string className, string[] computers)
    {
        var query = Query == null ? new Query(className, Property, Filter) : Cim.Query.Parse(Query);
        var type = CimClass.Find(Namespace, query.Class);
        var test = Condition.Parse(query.Condition);
        ForEach(computers ?? [null], computer =>
        {
            var node = Node.Resolve(computer);
            Node.RequireReachable(node);
            foreach (var instance in type.Instances(node).Where(one => test(name => type.Read(one, name))))
                WriteObject(Present(type, Project(type, instance, query.Properties), node));
        });
    }

    static Instance Project(CimClass type, Instance instance, string[] properties)
    {
        if (properties == null || properties.Contains("*")) return instance;
        var chosen = new Instance();
        foreach (var name in properties.Where(name => instance.IndexOf(name) >= 0 || !type.OtherNames.Any(other => Names.Same(other, name))))
            type.Read(instance, name); // fails if there is no such property
        chosen.AddRange(instance.Where(property => properties.Any(name => Names.Same(name, property.Name))));
        return chosen;
    }

    PSObject Present(CimClass type, Instance instance, string node)
    {
        var result = new PSObject();
        result.TypeNames.Insert(0, $"Hvlab.Cim.Instance#{type.Namespace}/{type.Name}");
        foreach (var (name, value) in instance) result.Properties.Add(new PSNoteProperty(name, Convert(value)));
        result.Properties.Add(new PSNoteProperty("PSComputerName", node));
        foreach (var name in type.OtherNames.Where(name => result.Properties[name] == null)) Unmodelled.AddProperty(result, type.Name, name);
        Decorate(result, type, node);
        return result;
    }

    protected virtual object Convert(object value) => value;

    protected virtual void Decorate(PSObject result, CimClass type, string node) { }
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

    protected override void Process() => Run(ClassName, ComputerName ?? CimSession?.Select(session => session.ComputerName).ToArray());
}

[Cmdlet(VerbsCommon.Get, "WmiObject", DefaultParameterSetName = "Class")]
[Help("Gets the instances of a WMI class from nodes. Times are DMTF strings.", Examples =
    ["Get-WmiObject Win32_Volume -Filter \"FileSystem = 'CSVFS'\""])]
public sealed class GetWmiObjectCommand : QueryCommand
{
    const string TimeFormat = "yyyyMMddHHmmss.ffffff";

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

    protected override void Process() => Run(Class, ComputerName);

    protected override object Convert(object value) => value is DateTime time
        ? time.ToString(TimeFormat, CultureInfo.InvariantCulture) + TimeZoneInfo.Local.GetUtcOffset(time).TotalMinutes.ToString("+000;-000")
        : value;

    protected override void Decorate(PSObject result, CimClass type, string node)
    {
        result.Properties.Add(new PSNoteProperty("__CLASS", type.Name));
        result.Properties.Add(new PSNoteProperty("__SERVER", node));
        result.Methods.Add(new PSCodeMethod(nameof(ConvertToDateTime), typeof(GetWmiObjectCommand).GetMethod(nameof(ConvertToDateTime))));
    }

    public static DateTime ConvertToDateTime(PSObject instance, string dmtf) => new DateTimeOffset(
        DateTime.ParseExact(dmtf[..TimeFormat.Length], TimeFormat, CultureInfo.InvariantCulture),
        TimeSpan.FromMinutes(int.Parse(dmtf[TimeFormat.Length..]))).LocalDateTime;
}

/// <summary>A session is only the name of its node.</summary>
public sealed record CimSession(string ComputerName)
{
    public override string ToString() => ComputerName;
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

    protected override void Process() => ForEach(ComputerName, name => WriteObject(new CimSession(Node.Installation(Node.Resolve(name)).Str("node"))));
}

[Cmdlet(VerbsCommon.Remove, "CimSession")]
[Help("Ends CIM sessions. They hold no connection, so there is nothing to release.", Examples = ["New-CimSession node1 | Remove-CimSession"])]
public sealed class RemoveCimSessionCommand : PSCmdlet
{
    [Parameter(Position = 0, Mandatory = true, ValueFromPipeline = true, HelpMessage = "The sessions.")]
    public CimSession[] CimSession { get; set; }
}
