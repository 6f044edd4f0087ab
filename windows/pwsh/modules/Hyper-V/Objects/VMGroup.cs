using Hvlab.Windows;
using Newtonsoft.Json;

namespace Microsoft.HyperV.PowerShell;

/// <summary>A node's named set of its VMs, or of its other groups.</summary>
public sealed class VMGroup : VirtualizationObject
{
    internal sealed record Record(Guid Id, string Name, GroupType Type, string[] Members);

    readonly string node;
    Record last;

    internal VMGroup(string node, Record record) => (this.node, last) = (node, record);

    internal static NodeRecords<Record> Records(string node) => new(node, "VMGroups");
    internal static List<VMGroup> All(string node) => Records(node).All.OrderBy(one => one.Name).Select(one => new VMGroup(node, one)).ToList();

    /// <summary>What a group records of a member. A VM that is created again under its name gets the same Id, but is no member.</summary>
    internal static string KeyOf(VirtualizationObject member) => member is VirtualMachine vm ? $"{vm.Id} {vm.Row["created_at"]}" : $"{((VMGroup)member).InstanceId}";

    Record Stored => Records(node).All.FirstOrDefault(one => one.Id == last.Id);
    internal Record Current => last = Stored ?? last;
    internal bool Has(VirtualizationObject member) => Current.Members.Contains(KeyOf(member));
    internal bool Reaches(VMGroup other) => other.InstanceId == InstanceId || VMGroupMembers?.Any(member => member.Reaches(other)) == true;

    public string Name => last.Name;
    public Guid InstanceId => last.Id;
    public GroupType GroupType => last.Type;
    public override string ComputerName => node;
    public override bool IsDeleted => Stored == null;

    [JsonIgnore] // a VM lists its groups
    public VirtualMachine[] VMMembers => GroupType == GroupType.VMCollectionType ? [.. Computer.Resolve(node).VMs().Where(Has)] : null;

    public VMGroup[] VMGroupMembers => GroupType == GroupType.ManagementCollectionType ? [.. All(node).Where(Has)] : null;

    public override string ToString() => Name;
}
