#nullable enable
namespace Microsoft.HyperV.PowerShell;

/// <summary>The gaps of a strict lab that depend on a VM's state, and not on the call alone.</summary>
/// <remarks>The minimum versions are from Microsoft's "Upgrade virtual machine version in Hyper-V".</remarks>
static class Differences
{
    /// <summary>On Windows, a VM needs no cluster service unless it is clustered or on a shared volume.</summary>
    public static void CheckState(Api api, JsonNode vm)
    {
        if (!Personality.IsStrict || vm.Bool("shared_storage") || vm.Str("power_state") == "Running") return;
        var node = Unmodelled.Guard(() => api.Get($"/nodes/{vm.Str("node")}"));
        if (node.Str("state") != "Down" || !node.Bool("connected")) return;
        if (vm.Bool("clustered") && !node.Strings("status_information").Contains("Isolated")) return;
        Personality.RecordDifference(
            "VirtualMachine.State", "Only in hvlab does a local VM stop running while its node is out of the cluster.");
    }

    /// <param name="changes">Settings by their names in the API.</param>
    public static void CheckChange(JsonNode vm, JsonObject changes)
    {
        if (!Personality.IsStrict) return;
        CheckCheckpointType(vm, changes.Str("checkpoint_type"));
        var isResized = changes["memory"] is { } memory && $"{memory}" != $"{vm.Long("memory_bytes")}";
        if (isResized && vm.Str("power_state") == "Running")
            CheckVersion(vm, "6.2", "resizing memory while it runs");
        if (Names.Same(changes.Str("secure_boot_template") ?? "", "MicrosoftUEFICertificateAuthority"))
            CheckVersion(vm, "6.2", "Secure Boot for Linux");
        if (changes.Bool("nested_virtualization"))
            CheckVersion(vm, "8.0", "nested virtualization");
    }

    public static void CheckCheckpointType(JsonNode vm, string? type)
    {
        if (type is "Production" or "ProductionOnly") CheckVersion(vm, "6.2", "production checkpoints");
    }

    public static void CheckVersion(JsonNode vm, string minimum, string feature)
    {
        if (Version.TryParse(vm.Str("version"), out var version) && version < Version.Parse(minimum))
            Personality.RecordDifference("VM version", $"On Windows, a VM needs version {minimum} for {feature}.");
    }
}
