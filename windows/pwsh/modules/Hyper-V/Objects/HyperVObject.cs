using System.Runtime.CompilerServices;

namespace Microsoft.HyperV.PowerShell;

/// <summary>What all objects of the module have.</summary>
public abstract partial class VirtualizationObject
{
    public abstract string ComputerName { get; }
    public virtual bool IsDeleted => false;
    object Session => new Hvlab.Cim.CimSession(ComputerName);

    private protected object Missing(string why = null, [CallerMemberName] string property = null) =>
        Unmodelled.Read(this, why, property);
}

/// <summary>A part of a VM. It shows the VM's current settings.</summary>
public abstract partial class VMComponentObject : VirtualizationObject, ILoggedByName
{
    private protected VMComponentObject(VirtualMachine vm) => Owner = vm;

    /// <summary>Null only for a network adapter of a node.</summary>
    internal VirtualMachine Owner { get; }
    private protected JsonNode Row => Owner.Row;

    public abstract string Name { get; }
    public virtual string Id => $@"Microsoft:{VMId.ToString().ToUpperInvariant()}\{Names.StableId(GetType().Name)}";
    public Guid VMId => Owner?.Id ?? Guid.Empty;
    public string VMName => Owner?.Name;
    public override string ComputerName => Owner.ComputerName;
    public override bool IsDeleted => Owner.IsDeleted;

    string ILoggedByName.LoggedName() => $"{GetType().Name} of {((ILoggedByName)Owner)?.LoggedName() ?? ComputerName}";

    public override string ToString() => $"{GetType().Name} (Name = '{Name}', VMName = '{VMName}') [VMId = '{VMId}']";
}
