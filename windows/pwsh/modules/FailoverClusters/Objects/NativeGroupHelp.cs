namespace Microsoft.FailoverClusters.NativeHelp;

/// <summary>Windows nests this enum in a class, so it is not in the catalogue.</summary>
public static class NativeGroupHelp
{
    public enum VmMigrationType { TurnOff, Quick, Shutdown, ShutdownForce, Live }
}
