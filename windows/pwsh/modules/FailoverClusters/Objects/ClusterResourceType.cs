namespace Microsoft.FailoverClusters.PowerShell;

/// <summary>One of the resource types that a cluster of VMs uses.</summary>
public sealed partial class ClusterResourceType : ClusterObject
{
    internal const string CloudWitness = "Cloud Witness";
    internal const string FileShareWitness = "File Share Witness";
    internal const string IPAddress = "IP Address";
    internal const string NetworkName = "Network Name";
    internal const string PhysicalDisk = "Physical Disk";
    internal const string VirtualMachine = "Virtual Machine";
    internal const string Configuration = "Virtual Machine Configuration";

    static readonly string[] Always = [FileShareWitness, IPAddress, NetworkName, PhysicalDisk, VirtualMachine, Configuration];

    internal static string[] All(Connection connection) =>
        connection.Identity.Strings("features").Contains("cloud_witness") ? [CloudWitness, .. Always] : Always;

    internal ClusterResourceType(Connection connection, string name) : base(connection, name) { }

    public override string Name
    {
        get => Key;
        set => RefuseRename(value, "resource types are built in");
    }

    public override string Id => Key;
    public Cluster Cluster => new(Connection);
    public string DisplayName => Key == FileShareWitness ? "File Share Quorum Witness" : Key;

    internal override JsonNode CurrentRow => new JsonObject { ["name"] = Key };

    /// <summary>Returns the type with this name in any case. Throws if there is none.</summary>
    internal static ClusterResourceType Find(Connection connection, string name) => new(
        connection,
        Array.Find(All(connection), known => Names.Same(known, name))
            ?? throw HvlabException.Unknown("unknown-resource-type", "resource type", name, All(connection))
                .WithHResult(ClusterCmdletException.ResourceTypeNotFound));
}
