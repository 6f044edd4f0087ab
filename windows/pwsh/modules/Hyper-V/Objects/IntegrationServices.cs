namespace Microsoft.HyperV.PowerShell;

/// <summary>An integration service. Heartbeat, Shutdown and Key-Value Pair Exchange have their effect; the others are only stored.</summary>
public sealed partial class VMIntegrationComponent : VMComponentObject
{
    /// <summary>WMI's status for a paused VM. Windows' enum has no name for it.</summary>
    const VMIntegrationComponentOperationalStatus Dormant = (VMIntegrationComponentOperationalStatus)15;

    sealed record Service(string Name, string Setting, string ClassId);

    // Scripts find a service by the end of its Id, because Windows translates the names.
    static readonly Service[] Services =
    [
        new("Guest Service Interface", "guest_file_service", "6C09BB55-D683-4DA0-8931-C9BF705F6480"),
        new("Heartbeat", "heartbeat_service", "84EAAE65-2F2E-45F5-9BB5-0E857DC8EB47"),
        new("Key-Value Pair Exchange", "data_exchange_service", "2A34B1C2-FD73-4043-8A5B-DD2159BC743F"),
        new("Shutdown", "shutdown_service", "9F8233AC-BE49-4C79-8EE3-E7E1985B2077"),
        new("Time Synchronization", "time_sync_service", "2497F4DE-E9FA-4204-80E4-4B75C46419C0"),
        new("VSS", "backup_service", "5CED1297-4598-4915-A5FC-AD21BB4D02A4"),
    ];

    readonly Service service;

    VMIntegrationComponent(VirtualMachine vm, Service service) : base(vm) => this.service = service;

    /// <summary>The services that match a name. A name without wildcards must match one.</summary>
    internal static VMIntegrationComponent[] Find(VirtualMachine vm, string name)
    {
        var found = Services.Where(one => Names.Matches(one.Name, name)).Select(one => new VMIntegrationComponent(vm, one)).ToArray();
        if (found.Length > 0 || Names.Wildcard(name) != null) return found;
        var known = string.Join(", ", Services.Select(one => one.Name));
        throw new HvlabException("unknown-service", $"There is no integration service '{name}': choose one of {known}", ErrorCategory.ObjectNotFound, name);
    }

    internal string Setting => service.Setting;

    bool HasEffect => service.Name is "Heartbeat" or "Shutdown" or "Key-Value Pair Exchange";

    public override string Name => service.Name;
    public override string Id => $@"Microsoft:{VMId.ToString().ToUpperInvariant()}\{service.ClassId}";
    public bool Enabled => Row.Bool(service.Setting);

    public VMIntegrationComponentOperationalStatus? PrimaryOperationalStatus => Row.Str("guest_contact") switch
    {
        null or "" => null,
        "Paused" => Dormant,
        var contact when Enabled && HasEffect => Enum.Parse<VMIntegrationComponentOperationalStatus>(contact),
        _ => VMIntegrationComponentOperationalStatus.NoContact,
    };

    public string PrimaryStatusDescription => PrimaryOperationalStatus switch
    {
        null => null,
        VMIntegrationComponentOperationalStatus.Ok => "OK",
        Dormant => "Paused",
        VMIntegrationComponentOperationalStatus.LostCommunication => "Lost Communication",
        _ => "No Contact",
    };

    public VMIntegrationComponentOperationalStatus[] OperationalStatus => PrimaryOperationalStatus is { } status ? [status] : [];
    public string[] StatusDescription => PrimaryStatusDescription is { } text ? [text] : [];
    public string SecondaryStatusDescription => Secondary<string>(nameof(SecondaryStatusDescription));

    /// <summary>On Windows, a running guest may also report the health of its applications.</summary>
    T Secondary<T>(string property) => PrimaryOperationalStatus == null ? default : DerivedProperty.Default(this, default(T), property);

    VMIntegrationComponentOperationalStatus? OwnSecondaryStatus => Secondary<VMIntegrationComponentOperationalStatus?>(nameof(SecondaryOperationalStatus));
}
