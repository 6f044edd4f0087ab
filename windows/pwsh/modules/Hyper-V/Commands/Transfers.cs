using System.IO;
using System.Text.Json;
using Hvlab.Windows;

namespace Microsoft.HyperV.PowerShell.Commands;

static class Transfer
{
    const int FailedEvent = 9039;

    /// <summary>Wait for an export or import. A failed import deletes its VM, so the reason then comes from the log.</summary>
    public static void Follow(Operation operation, Api api, JsonNode started, string kind)
    {
        var (name, number) = (started.Str("vm"), started.Long("transfer"));
        JsonNode transfer;
        try
        {
            transfer = operation.Follow(api, () => api.Get($"/vms/{name}")["transfer"], row =>
            {
                operation.ShowCopied(row);
                Operation.RequireLatest(row.Long("transfer"), number, $"The {kind} of VM {name}");
                return row["outcome"] != null;
            }, $"/vms/{name}/cancel-transfer");
        }
        catch (HvlabException error) when (error.Code == "unknown-vm")
        {
            var reason = api.List($"/log?group={name}&id={FailedEvent}&limit=1").LastOrDefault().Str("text");
            throw new HvlabException($"{kind}-failed", reason ?? error.Message, ErrorCategory.OperationStopped, name);
        }
        Operation.RequireCompleted(transfer, $"{kind}-failed", $"The {kind} of VM {name}", name);
    }

    /// <summary>The node knows only the Linux path of an export's folder, and names that in its errors.</summary>
    public static void InFolder(string folder, Action work)
    {
        try
        {
            work();
        }
        catch (HvlabException error) when (SystemDrive.ToWindows(folder) != folder && error.Message.Contains(folder))
        {
            var shown = SystemDrive.ToWindows(folder);
            var message = error.Message.Replace($"{folder}/", $@"{shown.TrimEnd('\\')}\").Replace(folder, shown);
            throw new HvlabException(error.Code, message, error.Category, error.Target) { ExitCode = error.ExitCode };
        }
    }
}

public abstract class ExportVMBody : VMOperationCmdlet
{
    const long FailoverWaitMs = 60_000;

    /// <summary>The refusals of a checkpoint's deletion that end when the VM and its volume have a node again.</summary>
    static readonly string[] FailoverCodes = ["vm-pending", "vm-busy", "source-unreachable", "volume-not-reached", "volume-offline"];

    public string Path { get; set; }
    public CaptureLiveState? CaptureLiveState { get; set; }

    protected override void Process(VirtualMachine vm)
    {
        var folder = Paths.OfExport(SessionState, vm, Path);
        Run(vm, operation => Transfer.InFolder(folder, () =>
        {
            vm.Refresh();
            var isLive = vm.State is VMState.Running or VMState.Paused && vm.Api.Supports("live_export");
            if (isLive) ExportLive(operation, vm, folder);
            else Transfer.Follow(operation, vm.Api, vm.Api.Post($"/vms/{vm.CurrentName}/export", new { folder }), "export");
            VMLayout.AddToExport(vm.Api, vm.Refresh(), folder, withCheckpoints: !isLive);
        }));
    }

    /// <summary>Export a checkpoint that is taken for the purpose, and then delete it.</summary>
    void ExportLive(Operation operation, VirtualMachine vm, string folder)
    {
        var name = vm.CurrentName;
        bool? memory = CaptureLiveState switch
        {
            PowerShell.CaptureLiveState.CaptureSavedState => true,
            PowerShell.CaptureLiveState.CaptureCrashConsistentState => false,
            PowerShell.CaptureLiveState.CaptureDataConsistentState when vm.Refresh().Str("checkpoint_type") is not ("Production" or "ProductionOnly") =>
                throw Unsupported($"a data-consistent export needs a production checkpoint: run Set-VM {name} -CheckpointType ProductionOnly", vm),
            _ => null,
        };
        if (VMSnapshot.Of(vm).Count > 0)
            operation.WarnOfGap("Export-VM", $"VM {name} is running, so hvlab exports it without its checkpoints. Save or stop it to include them.");
        var mark = Changes.Mark;
        var checkpoint = Checkpoints.Follow(operation, vm, vm.Api.Post($"/vms/{name}/checkpoints", new { name = $"Export-VM {DateTime.Now:s}", memory }));
        try { Checkpoints.Follow(operation, vm, vm.Api.Post($"/vms/{name}/checkpoints/{checkpoint.Id}/export", new { folder })); }
        finally
        {
            void Delete() => Checkpoints.Follow(operation, vm, StartDeletion(operation, vm.Api, name, checkpoint));
            if (Changes.Undo(mark, Delete) is { } error) operation.Warn($"VM {name} still has the checkpoint '{checkpoint.Name}': {error.Message}");
        }
    }

    /// <summary>If a node's death has ended the export, the VM is failing over, and the deletion must wait for that.</summary>
    static JsonNode StartDeletion(Operation operation, Api api, string name, VMSnapshot checkpoint)
    {
        var deadlineMs = Environment.TickCount64 + FailoverWaitMs;
        JsonNode started = null;
        bool TryStart()
        {
            try { started = api.Delete($"/vms/{name}/checkpoints/{checkpoint.Id}"); }
            catch (HvlabException error) when (FailoverCodes.Contains(error.Code) && Environment.TickCount64 < deadlineMs) { }
            return started != null;
        }
        if (!TryStart()) operation.Wait(TryStart);
        return started;
    }
}

public abstract class ImportVMBody : ComputerCmdlet
{
    public string Path { get; set; }
    public SwitchParameter Register { get; set; }
    public SwitchParameter Copy { get; set; }
    public string VhdDestinationPath { get; set; }
    public string VirtualMachinePath { get; set; }
    public SwitchParameter GenerateNewId { get; set; }
    public VMCompatibilityReport CompatibilityReport { get; set; }

    protected override void Process()
    {
        if (CompatibilityReport == null) ForEachComputer(ImportPath);
        else if (CompatibilityReport.Planned is not { } planned)
            throw new HvlabException("bad-request", "the report is for a move: pass it to Move-VM", ErrorCategory.InvalidArgument);
        else if (ShouldChange(planned.VM)) Run(planned.VM.Name, planned.Import, isOutput: true);
    }

    void ImportPath(Computer computer)
    {
        var importer = new Importer { Path = Path, Copy = Copy, VhdDestinationPath = VhdDestinationPath, VirtualMachinePath = VirtualMachinePath, GenerateNewId = GenerateNewId };
        var body = importer.Read(SessionState, computer);
        if (ShouldProcess(body.Str("name"), "Import-VM")) Run(body.Str("name"), operation => importer.Import(operation, computer, body), isOutput: true);
    }
}

/// <summary>Reads an export and imports it. Its properties are the parameters of Import-VM and Compare-VM.</summary>
sealed class Importer
{
    const int ExportFormat = 2;

    const int ExportDepthMax = 32, CopyStemCharsMax = 40;

    /// <summary>The fields of an export's configuration that the request passes on unchanged.</summary>
    static readonly string[] Fields = ["name", "workload", "fill", "seed", "disks", "compatible", "processor", "saved"];

    public string Path { get; init; }
    public bool Copy { get; init; }
    public string VhdDestinationPath { get; init; }
    public string VirtualMachinePath { get; init; }
    public bool GenerateNewId { get; init; }

    string exportedName, copyName;

    /// <summary>The request that imports the export, without a place for the VM.</summary>
    public JsonObject Read(SessionState session, Computer computer)
    {
        var path = Paths.OnMachine(session, computer.Name, Path);
        if (File.Exists(path)) path = System.IO.Path.GetDirectoryName(path);
        var body = ReadExport(FileNameComparer.Same(System.IO.Path.GetFileName(path), VMLayout.Machines) ? System.IO.Path.GetDirectoryName(path) : path);
        exportedName = body.Str("name");
        return body;
    }

    JsonObject ReadExport(string folder)
    {
        try
        {
            var manifests = ExportFolder.Manifests(folder);
            if (manifests.Length > 1) throw new JsonException($"it describes several VMs: keep one of {string.Join(", ", manifests.Select(System.IO.Path.GetFileName))}");
            var file = manifests.FirstOrDefault() ?? throw new JsonException("it has no file NAME.json that describes a VM of that name");
            if (new FileInfo(file).Length > ExportFolder.ManifestBytesMax)
                throw new JsonException($"{System.IO.Path.GetFileName(file)} is larger than {ExportFolder.ManifestBytesMax} bytes");
            var limits = new JsonDocumentOptions { MaxDepth = ExportDepthMax };
            var export = JsonNode.Parse(File.ReadAllText(file), null, limits) as JsonObject ?? throw new JsonException("expected an object");
            if (export.Long("format") > ExportFormat)
                throw new JsonException($"it has format {export.Long("format")}, but this version supports format {ExportFormat}");
            // The API would take a default for these, and import another VM than was exported.
            foreach (var field in Fields.Append("memory_bytes"))
                if (!export.ContainsKey(field) || export[field] == null && field is not ("processor" or "saved"))
                    throw new JsonException($"it has no value for '{field}'");
            if (export["guest"] is not (null or JsonObject)) throw new JsonException("'guest' is not an object");
            var body = new JsonObject(Fields.Select(field => KeyValuePair.Create(field, export[field]?.DeepClone())))
            {
                ["folder"] = folder,
                ["memory"] = export.Long("memory_bytes"),
                ["ha"] = false,
            };
            if (export.Str("switch") is { Length: > 0 } switchName) body["switch"] = switchName;
            if (export["guest"] is JsonObject guest)
            {
                body.Remove("workload");
                body["guest"] = "linux";
                foreach (var (key, value) in guest)
                    if (value?.ToString() is { Length: > 0 }) body[key] = value.DeepClone();
            }
            if (export["hardware"] is { } hardware) body["hardware"] = hardware.DeepClone();
            if (export["settings"] is not (null or JsonObject)) throw new JsonException("'settings' is not an object");
            foreach (var (key, value) in export["settings"] as JsonObject ?? new JsonObject())
                body.Add(key, value?.DeepClone());
            return body;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException or JsonException or InvalidOperationException or ArgumentException)
        {
            throw new HvlabException("bad-path", $"{Path} is not a VM that hvlab exported: {error.Message}", ErrorCategory.InvalidArgument, Path);
        }
    }

    /// <summary>Add the VM's node and the place of its files to the request, and return the folders that were asked for.</summary>
    public List<string> Place(Computer computer, JsonObject body)
    {
        var api = computer.Cluster;
        var named = new[] { VirtualMachinePath, VhdDestinationPath }.OfType<string>().Distinct().ToList();
        if (named.Count == 0) named.Add(new VMHost(computer).VirtualMachinePath);
        var volume = named.Select(path => VolumePath.Parse(api, path)?.Volume).FirstOrDefault(one => one != null);
        var hasDisks = body.Rows("disks").Any();
        volume ??= Paths.LocalHome(computer, named[0], hasDisks);
        (body["node"], body["volume"], body["local"]) = (computer.Name, volume, volume == null && !(hasDisks && api.List($"/volumes").Any()));
        return named;
    }

    public VirtualMachine Import(Operation operation, Computer computer, JsonObject body)
    {
        var api = computer.Cluster;
        var named = Place(computer, body);
        var diskFolder = VMFolders.OfImportedDisks(api, body.Str("volume"), body.Str("name"), named[^1]);
        if (diskFolder != null) body["disk_folder"] = diskFolder;
        var started = Start(operation, computer, body);
        Transfer.InFolder(body.Str("folder"), () => Transfer.Follow(operation, api, started, "import"));
        var vm = Inventory.Of(api).Update(api.Get($"/vms/{body.Str("name")}"));
        if (!Copy) operation.WarnOfGap("Import-VM", $"hvlab cannot use an export in place: VM {vm.Name} was copied to {vm.Path}.");
        else
        {
            VMFolders.Place(operation, vm, named[0]);
            if (named.Count > 1 || diskFolder != null) VMFolders.CheckDisks(operation, vm, named[^1]);
        }
        return vm;
    }

    /// <summary>Give the VM a name of its own, if it is to be a copy and still has the name of its original.</summary>
    public bool TryNameAsCopy(JsonObject body)
    {
        if (!GenerateNewId || body.Str("name") != exportedName) return false;
        // The suffix is random, because an earlier copy keeps its Id and folder when it is renamed.
        body["name"] = copyName = $"{string.Concat(exportedName.EnumerateRunes().Take(CopyStemCharsMax))}-{Random.Shared.Next():x8}";
        return true;
    }

    static JsonNode Post(Computer computer, JsonObject body)
    {
        try { return computer.Cluster.Post($"/imports", AvoidingFiles(computer, body)); }
        catch (HvlabException error) when (error.Code is "file-exists" or "files-remain" or "bad-path" && body.ContainsKey("disk_folder"))
        {
            Personality.Refuse("Import-VM", error);
            body.Remove("disk_folder"); // the VM's own folder always has free names
            return computer.Cluster.Post($"/imports", AvoidingFiles(computer, body));
        }
    }

    /// <summary>The request, with other names for the disks if ordinary files have theirs, as when the VM's folder is its export.</summary>
    static JsonObject AvoidingFiles(Computer computer, JsonObject body)
    {
        var disks = PlannedDisks(computer, body);
        if (!body.ContainsKey("disk_folder") && disks.Find(disk => Paths.Resolve(computer, disk.Str("full_path")).OrdinaryFile != null) is { } taken)
        {
            body = body.DeepClone().AsObject();
            body["disk_folder"] = System.IO.Path.GetDirectoryName(taken.Str("path")); // in a named folder, the names begin with the VM's
            disks = PlannedDisks(computer, body);
        }
        foreach (var disk in disks) Paths.RequireNoFile(computer, disk.Str("full_path"));
        return body;
    }

    /// <summary>The disks that an import would create. Those of an import that the cluster refuses have no place.</summary>
    static List<JsonNode> PlannedDisks(Computer computer, JsonObject body)
    {
        if (!body.Rows("disks").Any()) return [];
        var report = computer.Cluster.Ask($"/imports/compatibility", body);
        if (report.Rows("incompatibilities").Any(row => row.Str("code") == "vm-exists")) return [];
        return report["vm"].Rows("disks").Where(disk => disk.Str("path") != "" && disk.Str("full_path") is { Length: > 0 }).ToList();
    }

    JsonNode Start(Operation operation, Computer computer, JsonObject body)
    {
        JsonNode started = null;
        try { started = Post(computer, body); }
        catch (HvlabException error) when (error.Code == "vm-exists")
        {
            if (!TryNameAsCopy(body)) throw;
            started = Post(computer, body);
        }
        if (body.Str("name") == copyName)
            operation.WarnOfGap("Import-VM", $"VM {exportedName} exists, and names are unique in hvlab: the copy is named {copyName}. Rename-VM changes that.");
        else if (GenerateNewId && body.Str("name") == exportedName)
            operation.WarnOfGap("Import-VM -GenerateNewId", $"-GenerateNewId has no effect unless a VM named {exportedName} exists: hvlab derives the Id from the name.");
        return started;
    }
}
