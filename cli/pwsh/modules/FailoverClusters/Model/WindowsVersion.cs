namespace Microsoft.FailoverClusters.PowerShell;

/// <summary>What the Windows Server release behind a personality reports about itself.</summary>
sealed record WindowsVersion(
    uint Minor, uint Build, string ServicePack, uint FunctionalLevel, string VolumeFileSystem)
{
    public const uint Major = 6;

    public uint ClusterVersion => FunctionalLevel << 16 | Build;

    public static WindowsVersion Of(string personality) => personality switch
    {
        "2012" => new(2, 9200, "", 7, "CSVFS"),
        "2012r2" => new(3, 9600, "", 8, "CSVFS"),
        _ => new(1, 7601, "Service Pack 1", 6, "NTFS"),
    };
}
