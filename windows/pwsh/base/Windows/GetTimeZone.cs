namespace Hvlab.Windows;

/// <summary>Get-TimeZone with Windows' ids, such as "W. Europe Standard Time". A node's zone is this machine's.</summary>
[Cmdlet(VerbsCommon.Get, "TimeZone"), OutputType(typeof(TimeZoneInfo))]
public sealed class GetTimeZoneCommand : HvlabCmdlet
{
    [Parameter(Position = 0, ValueFromPipeline = true)] public string[] Name { get; set; }
    [Parameter(ValueFromPipelineByPropertyName = true)] public string[] Id { get; set; }
    [Parameter] public SwitchParameter ListAvailable { get; set; }

    public static TimeZoneInfo Local => WithWindowsId(TimeZoneInfo.Local);

    static TimeZoneInfo WithWindowsId(TimeZoneInfo zone) =>
        TimeZoneInfo.TryConvertIanaIdToWindowsId(zone.Id, out var id) && TimeZoneInfo.TryFindSystemTimeZoneById(id, out var found) ? found : zone;

    static IEnumerable<TimeZoneInfo> All => TimeZoneInfo.GetSystemTimeZones().Select(WithWindowsId).DistinctBy(zone => zone.Id);

    protected override void Process()
    {
        if (Id != null) ForEach(Id, id => WriteObject(TimeZoneInfo.TryFindSystemTimeZoneById(id, out var zone) ? zone
            : throw HvlabException.Unknown("TimeZoneNotFound", "time zone", id, All.Select(one => one.Id))));
        else if (Name != null) ForEach(Name, name => WriteObject(Names.Select(All, zone => zone.StandardName, name, "TimeZoneNotFound", "time zone"), true));
        else WriteObject(ListAvailable ? All : [Local], enumerateCollection: true);
    }
}
