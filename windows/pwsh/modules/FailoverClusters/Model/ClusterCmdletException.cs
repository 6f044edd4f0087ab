namespace Microsoft.FailoverClusters.PowerShell;

/// <summary>The exception in the error records of the cluster cmdlets.</summary>
public sealed class ClusterCmdletException : HvlabException
{
    internal const uint ResourceNotFound = 0x8007138F;
    internal const uint GroupNotFound = 0x80071395;
    internal const uint ResourceFailed = 0x800713AE;
    internal const uint ResourceTypeNotFound = 0x800713D6;

    internal ClusterCmdletException(HvlabException cause) : base(cause) { }

    /// <summary>The HRESULT, such as 0x800700AA for a busy node.</summary>
    public int ErrorCode => HResult;

    /// <summary>Returns an error for parameters or input that make no sense.</summary>
    internal static HvlabException Usage(string message) =>
        new("bad-argument", message, ErrorCategory.InvalidArgument);

    /// <summary>Returns an error for something that Windows can do and hvlab cannot.</summary>
    internal static HvlabException NotSupported(string message) =>
        new("not-supported", message, ErrorCategory.NotImplemented);
}
