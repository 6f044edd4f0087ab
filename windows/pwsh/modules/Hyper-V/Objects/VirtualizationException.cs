namespace Microsoft.HyperV.PowerShell;

/// <summary>The exception in the error records of the Hyper-V cmdlets.</summary>
public sealed class VirtualizationException : HvlabException
{
    internal VirtualizationException(HvlabException cause) : base(cause) { }
}
