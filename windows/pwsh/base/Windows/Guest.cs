#nullable enable
using System.Net;

namespace Hvlab.Windows;

/// <summary>The guest of a VM, as a host that a script pings. No packet is sent.</summary>
/// <param name="Address">Null if the guest has none, as while it is off.</param>
/// <param name="Problem">Why it does not answer, or null.</param>
public sealed record Guest(IPAddress? Address, string? Problem)
{
    /// <summary>The address of an adapter while its guest runs, or null.</summary>
    /// <remarks>
    /// A guest without a network stack has none. A strict lab makes one up in 100.64.0.0/10, where no network of a lab
    /// is likely to be. It depends only on the VM's id and the adapter, so it lasts through moves and restarts.
    /// </remarks>
    public static string? AddressOf(JsonNode vm, JsonNode adapter)
    {
        if (adapter.Str("address") is { Length: > 0 } real) return real;
        if (!HasNoNetworkStack(vm) || adapter.Str("switch") == "" || !Personality.IsStrict) return null;
        var bytes = Names.StableId("guest address", vm.Str("guid"), adapter.Str("number")).ToByteArray();
        return $"100.{64 + bytes[0] % 64}.{bytes[1]}.{1 + bytes[2] % 254}";
    }

    public static bool HasNoNetworkStack(JsonNode vm) => vm.Str("guest") == "synthetic" && vm.Str("address") == "";

    /// <summary>The guest that has this address or name, or null.</summary>
    internal static Guest? Find(string host)
    {
        var name = Node.WithoutDomain(host);
        foreach (var cluster in Api.Lab.List($"/clusters").Select(row => Api.For(row.Str("name"))))
        {
            foreach (var vm in cluster.List($"/vms"))
            {
                var adapters = vm.Rows("adapters").ToList();
                if (adapters.Find(adapter => AddressOf(vm, adapter) == host) is { } addressed)
                    return Behind(cluster, vm, addressed);
                if (!Names.Same(vm.Str("guest_name") ?? vm.Str("name"), name)) continue;
                if (HasNoNetworkStack(vm) && !Personality.IsStrict) continue;
                var first = adapters.Find(adapter => AddressOf(vm, adapter) != null);
                return first == null ? new(null, $"VM {vm.Str("name")} has no address") : Behind(cluster, vm, first);
            }
        }
        return null;
    }

    static Guest Behind(Api cluster, JsonNode vm, JsonNode adapter)
    {
        var obstacle = Obstacle(cluster, vm, adapter);
        var problem = obstacle == null ? null : $"VM {vm.Str("name")} does not answer: {obstacle}";
        return new(IPAddress.Parse(AddressOf(vm, adapter)!), problem);
    }

    static string? Obstacle(Api cluster, JsonNode vm, JsonNode adapter)
    {
        var isBooting = vm.Bool("has_integration_services") && vm.Str("guest_contact") != "Ok";
        if (vm.Str("power_state") != "Running" || isBooting) return "its guest is not running";
        var node = vm.Str("node");
        if (!Node.Installations().Exists(row => row.Str("node") == node)) return $"{node} is off or cut off";
        var virtualSwitch = cluster.List($"/nodes/{node}/switches")
            .FirstOrDefault(row => Names.Same(row.Str("name"), adapter.Str("switch")));
        if (virtualSwitch == null) return "its adapter is not connected";
        if (virtualSwitch.Str("type") == "Internal" && Names.Same(node, Node.Current)) return null;
        if (virtualSwitch.Str("type") != "External") return $"its switch does not lead to {Node.Current}";
        var uplink = cluster.List($"/networks")
            .Where(network => network.Str("name") == virtualSwitch.Str("network"))
            .SelectMany(network => network.Rows("interfaces"))
            .FirstOrDefault(row => row.Str("node") == node);
        if (uplink.Str("state") == "Failed") return "the uplink of its switch is disconnected";
        if (adapter.Long("vlan_id") != 0 || adapter.Str("acls") != "")
            Gaps.Record(GapKind.Ignored, "ping", "A ping of a guest ignores its VLAN and its ACLs in hvlab.");
        return null;
    }
}
