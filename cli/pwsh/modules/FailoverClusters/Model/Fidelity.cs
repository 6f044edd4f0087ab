// How faithful a property is. A property without one of these attributes is real, and a property
// that is hidden is missing. The tables in docs/reference/failoverclusters.md are made from them.

namespace Microsoft.FailoverClusters.PowerShell;

/// <summary>The value never changes. Assigning another value only warns.</summary>
[AttributeUsage(AttributeTargets.Property)]
public sealed class ConstantAttribute : Attribute;

/// <summary>Windows has no such property.</summary>
[AttributeUsage(AttributeTargets.Property)]
public sealed class ExtensionAttribute : Attribute;
