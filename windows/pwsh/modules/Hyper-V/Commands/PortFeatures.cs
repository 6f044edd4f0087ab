namespace Microsoft.HyperV.PowerShell.Commands;

/// <summary>A cmdlet that reads a feature of adapters. By default it reads all adapters of the node.</summary>
public abstract class GetPortFeatureCmdlet : AdapterCmdlet
{
    public override string[] VMName { get; set; } = [Names.All];
    public string VMNetworkAdapterName { get; set; }

    protected abstract object Read(VMNetworkAdapter adapter);

    protected override void Process() => ForEachAdapter(VMNetworkAdapterName, adapter => WriteObject(Read(adapter), enumerateCollection: true));
}

/// <summary>A cmdlet that changes a feature of adapters.</summary>
public abstract class PortFeatureCmdlet : AdapterCmdlet
{
    public string VMNetworkAdapterName { get; set; }

    protected void AddRules(string[] texts) => ForEachAdapter(VMNetworkAdapterName, adapter =>
    {
        if (Array.Find(texts, text => text.Contains(';')) is { } bad)
            throw new HvlabException("bad-adapter", $"Invalid ACL '{bad}': a value cannot contain a semicolon", ErrorCategory.InvalidArgument, bad);
        if (!ShouldChange(adapter)) return;
        Store(adapter, CurrentRules(adapter).Select(rule => rule.Text).Concat(texts));
        ForEach(texts, text => PassThrough(VMNetworkAdapterRule.Of(adapter, text)));
    });

    /// <summary>Remove the rules that were piped in, or else those of the named adapters that match.</summary>
    protected void RemoveRules(VMNetworkAdapterRule[] given, Predicate<VMNetworkAdapterRule> matches)
    {
        if (given != null) ForEach(given, one => RemoveRules(one.ParentAdapter, rule => rule.Text == one.Text));
        else ForEachAdapter(VMNetworkAdapterName, adapter => RemoveRules(adapter, matches));
    }

    void RemoveRules(VMNetworkAdapter adapter, Predicate<VMNetworkAdapterRule> matches)
    {
        var rules = CurrentRules(adapter);
        if (rules.FindAll(matches) is not { Count: > 0 } found)
            throw new HvlabException("unknown-acl", $"adapter {adapter.Name} of VM {adapter.VMName} has no such ACL", ErrorCategory.ObjectNotFound, adapter);
        if (!ShouldChange(adapter)) return;
        Store(adapter, rules.Except(found).Select(rule => rule.Text));
        found.ForEach(PassThrough);
    }

    static List<VMNetworkAdapterRule> CurrentRules(VMNetworkAdapter adapter)
    {
        adapter.Owner?.Refresh();
        return VMNetworkAdapterRule.All(adapter).ToList();
    }

    static void Store(VMNetworkAdapter adapter, IEnumerable<string> texts) => adapter.Change(new() { ["acls"] = string.Join("; ", texts) });
}

public abstract class GetVMNetworkAdapterIsolationBody : GetPortFeatureCmdlet
{
    protected override object Read(VMNetworkAdapter adapter) => adapter.IsolationSetting;
}

public abstract class SetVMNetworkAdapterIsolationBody : PortFeatureCmdlet
{
    protected override void Process() =>
        ForEachAdapter(VMNetworkAdapterName, adapter => Change(adapter, BoundSettings(), adapter.IsolationSetting));
}

public abstract class GetVMNetworkAdapterAclBody : GetPortFeatureCmdlet
{
    protected override object Read(VMNetworkAdapter adapter) => adapter.AclList;
}

/// <summary>The parameters that Add- and Remove-VMNetworkAdapterAcl share.</summary>
public abstract class AclCmdlet : PortFeatureCmdlet
{
    public VMNetworkAdapterAclAction? Action { get; set; }
    public VMNetworkAdapterAclDirection? Direction { get; set; }
    public string[] LocalIPAddress { get; set; } = [];
    public string[] LocalMacAddress { get; set; } = [];
    public string[] RemoteIPAddress { get; set; } = [];
    public string[] RemoteMacAddress { get; set; } = [];

    /// <summary>A rule for each direction and address.</summary>
    protected string[] Rules()
    {
        string[] directions = Direction == VMNetworkAdapterAclDirection.Both ? ["Inbound", "Outbound"] : [$"{Direction}"];
        IEnumerable<string> Side(string name, params string[][] lists) => lists.SelectMany(list => list ?? []).Select(address => $"{name}={address}");
        var addresses = Side("local", LocalIPAddress, LocalMacAddress).Concat(Side("remote", RemoteIPAddress, RemoteMacAddress)).ToList();
        if (Action == null || Direction == null || addresses.Count == 0)
            throw new HvlabException("bad-request", "an ACL needs -Action, -Direction and a local or remote address", ErrorCategory.InvalidArgument);
        return [.. directions.SelectMany(direction => addresses.Select(address => $"{direction} {Action} {address}"))];
    }
}

public abstract class AddVMNetworkAdapterAclBody : AclCmdlet
{
    protected override void Process()
    {
        WindowsRefusals.CheckAcl(Action, hasMacAddress: LocalMacAddress?.Length > 0 || RemoteMacAddress?.Length > 0);
        AddRules(Rules());
    }
}

public abstract class RemoveVMNetworkAdapterAclBody : AclCmdlet
{
    public VMNetworkAdapterAclSetting[] InputObject { get; set; }

    protected override void Process() => RemoveRules(InputObject, rule => Rules().Any(text => Names.Same(text, rule.Text)));
}

public abstract class GetVMNetworkAdapterExtendedAclBody : GetPortFeatureCmdlet
{
    protected override object Read(VMNetworkAdapter adapter) => adapter.ExtendedAclList;
}

public abstract class AddVMNetworkAdapterExtendedAclBody : PortFeatureCmdlet
{
    public VMNetworkAdapterExtendedAclAction Action { get; set; }
    public VMNetworkAdapterExtendedAclDirection Direction { get; set; }
    public string LocalIPAddress { get; set; }
    public string RemoteIPAddress { get; set; }
    public int Weight { get; set; }

    protected override void Process() =>
        AddRules([$"{Direction} {Action} {string.Join(' ', BoundSettings().Where(one => one.Value is not ("*" or "")).Select(one => $"{one.Key}={one.Value}"))}"]);
}

public abstract class RemoveVMNetworkAdapterExtendedAclBody : PortFeatureCmdlet
{
    public VMNetworkAdapterExtendedAclSetting[] InputObject { get; set; }
    public VMNetworkAdapterExtendedAclDirection? Direction { get; set; }
    public int? Weight { get; set; }

    protected override void Process() =>
        RemoveRules(InputObject, rule => rule is VMNetworkAdapterExtendedAclSetting acl && acl.Direction == Direction && acl.Weight == Weight);
}
