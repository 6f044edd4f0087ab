using Hvlab.Windows;

namespace Microsoft.HyperV.PowerShell.Commands;

/// <summary>The VM of an import's compatibility report, which cmdlets can change although the cluster does not have it.</summary>
/// <remarks>
/// Their requests come here. A change of a setting, an adapter or the name goes into the import's request, for which the
/// coordinator returns the VM. A change of a drive needs the files, so it is sent after the import.
/// </remarks>
sealed class PlannedVM
{
    /// <summary>A flag in the VM's row: the row's drives are not those that the imported VM will have.</summary>
    public const string HasDriveChanges = "has_drive_changes";

    static readonly string[] SavedHardware = ["memory", "memory_in_use", "dynamic_memory", "processor_count", "compatible"];

    readonly Importer importer;
    readonly Computer computer;
    readonly List<Action<Api, string>> driveChanges = [];
    JsonObject request;
    JsonNode comparison;
    bool isImported;

    public PlannedVM(Importer importer, Computer computer, JsonObject request)
    {
        (this.importer, this.computer, this.request) = (importer, computer, request);
        Inventory.Of(computer.Cluster); // the shared inventory must not get the intercepted client
    }

    public VirtualMachine VM { get; private set; }

    JsonNode Row => comparison["vm"];

    public VMCompatibilityReport Compare()
    {
        RequireNotImported();
        Revise(_ => { });
        if (comparison.Rows("incompatibilities").Any(row => row.Str("code") == "vm-exists")) Revise(body => importer.TryNameAsCopy(body));
        return new(VM, comparison)
        {
            Planned = this,
            OperationType = OperationType.ImportVirtualMachine,
            Destination = computer.Name,
            Path = importer.Path,
            VhdDestinationPath = importer.VhdDestinationPath,
            VhdSourcePath = SystemDrive.ToWindows(request.Str("folder")),
        };
    }

    public VirtualMachine Import(Operation operation)
    {
        RequireNotImported();
        VM.Become(importer.Import(operation, computer, request));
        isImported = true;
        foreach (var change in driveChanges) change(computer.Cluster, VM.CurrentName); // these need the files, so they cannot be checked first
        return VM;
    }

    void RequireNotImported()
    {
        if (isImported) throw new HvlabException("vm-exists", $"VM {VM.Name} has been imported from this report: run Compare-VM -Path for another", target: VM);
    }

    JsonNode Answer(string method, string path, JsonNode body) => (method, Array.ConvertAll(path.Split('/')[1..], Uri.UnescapeDataString)) switch
    {
        ("GET", ["vms"]) => new JsonArray(Row.DeepClone()),
        ("GET", ["vms", _]) => Row,
        ("GET", [not "vms", ..]) => null,
        ("PATCH", ["vms", _]) => Revise(changed => SetAll(changed, body.AsObject())),
        ("POST", ["vms", _, "rename"]) => Revise(changed => changed["name"] = body.Str("name")),
        ("PATCH" or "DELETE", ["vms", _, "adapters", var number]) => Revise(changed => SetAdapter(changed, number, body)),
        ("POST", ["vms", _, "disks"]) => AfterImport((api, name) => api.Post($"/vms/{name}/disks", body)),
        ("PATCH", ["vms", _, "drives", not "dvd" and var slot]) => AfterImport((api, name) => api.Patch($"/vms/{name}/drives/{slot}", body)),
        ("DELETE", ["vms", _, "drives", var slot]) => AfterImport((api, name) => api.Delete($"/vms/{name}/drives/{slot}")),
        _ => throw new HvlabException("not-supported", $"VM {Row.Str("name")} is only planned: run Import-VM -CompatibilityReport first", ErrorCategory.NotImplemented),
    };

    /// <summary>Change the request, unless the coordinator finds the result invalid, and return the VM's new row.</summary>
    JsonNode Revise(Action<JsonObject> change)
    {
        var changed = request.DeepClone().AsObject();
        change(changed);
        importer.Place(computer, changed);
        comparison = computer.Cluster.Ask($"/imports/compatibility", changed);
        request = changed;
        Row[HasDriveChanges] = driveChanges.Count > 0;
        foreach (var (drive, disk) in Row.Rows("drives").Zip(Row.Rows("disks"))) // as on Windows, its disks are the export's
            drive["path"] = SystemDrive.ToWindows($"{request.Str("folder")}/disk{disk.Long("number")}.{disk.Str("format")}");
        var revised = new VirtualMachine(new Inventory(computer.Cluster.Intercepted(Answer)), Row);
        (VM ??= revised).Become(revised);
        return Row;
    }

    JsonNode AfterImport(Action<Api, string> change)
    {
        driveChanges.Add(change);
        return Revise(_ => { });
    }

    void SetAll(JsonObject changed, JsonObject settings)
    {
        foreach (var (name, value) in settings)
        {
            if (value?.ToJsonString() == (Row[name] ?? Row[$"{name}_bytes"])?.ToJsonString()) continue;
            if (request["saved"] != null && SavedHardware.Contains(name))
                throw new HvlabException("vm-saved", $"VM {Row.Str("name")} is saved and must resume on the same virtual hardware: import it, and run Remove-VMSavedState");
            changed[name] = value?.DeepClone();
            (changed["hardware"] as JsonObject)?.Remove(name);
        }
    }

    /// <summary>Without settings, the adapter is removed.</summary>
    static void SetAdapter(JsonObject changed, string number, JsonNode settings)
    {
        var adapters = changed["adapter_changes"] ??= new JsonObject();
        if (settings == null) adapters[number] = null;
        else foreach (var (name, value) in settings.AsObject()) (adapters[number] ??= new JsonObject())[name] = value?.DeepClone();
    }
}
