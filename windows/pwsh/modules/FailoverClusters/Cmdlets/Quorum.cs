namespace Microsoft.FailoverClusters.PowerShell;

public abstract class GetClusterQuorumBody : ScopedCmdlet
{
    private protected override void Run()
    {
        RequireClusterInput();
        WriteObject(new ClusterQuorumSettings(Connection, Connection.Quorum.Fetch("")));
    }
}

public abstract class SetClusterQuorumBody : ScopedCmdlet
{
    const double ReachTimeoutS = 10, ArbitrationTimeoutS = 60;

    public SwitchParameter NoWitness { get; set; }
    public string DiskWitness { get; set; }
    public string FileShareWitness { get; set; }
    public string DiskOnly { get; set; }
    public SwitchParameter CloudWitness { get; set; }
    public string AccountName { get; set; }
    public string AccessKey { get; set; }
    public string Endpoint { get; set; }

    private protected override void Run()
    {
        RequireClusterInput();
        if (CloudWitness && (string.IsNullOrEmpty(AccountName) || string.IsNullOrEmpty(AccessKey)))
            throw ClusterCmdletException.Usage("-CloudWitness needs -AccountName and -AccessKey.");
        (bool Given, string Mode, string Kind, string Path)[] modes =
        [
            (NoWitness, "NodeMajority", null, null),
            (DiskWitness is not null, "NodeAndDiskMajority", "Disk", DiskWitness),
            (FileShareWitness is not null, "NodeAndFileShareMajority", "FileShare", FileShareWitness),
            (CloudWitness, "NodeAndFileShareMajority", "Cloud", null),
            (DiskOnly is not null, "DiskOnly", "Disk", DiskOnly),
        ];
        if (Array.FindAll(modes, choice => choice.Given) is not [var (_, mode, kind, path)])
        {
            throw ClusterCmdletException.Usage(
                "Specify exactly one of -NoWitness, -DiskWitness, -FileShareWitness, -CloudWitness and -DiskOnly.");
        }
        if (!ShouldProcess(Connection.Identity.Str("name"), $"Set the quorum mode to {mode}"))
            return;
        if (FileShareWitness is not null)
            path = Hvlab.Windows.WitnessShares.ToFolder(Api, path);
        if (FileShareWitness is not null && path != FileShareWitness)
            WriteWarning($"A lab has no file server: a folder of the lab stands in for {FileShareWitness}.");
        object witness = CloudWitness ? new { kind, account = AccountName, endpoint = Endpoint } : new { kind, path };
        Api.Put($"/quorum", new { mode, witness = kind is null ? null : witness });
        var quorum = Poll(() => Connection.Quorum.Fetch(""), row => !row.Bool("pending"), null);
        WriteObject(new ClusterQuorumSettings(Connection, quorum["witness"].Long("votes") > 0 ? AwaitWitness(path ?? AccountName) : quorum));
    }

    /// <summary>Waits until a node holds the witness, whose vote counts only then, and returns the quorum.</summary>
    JsonNode AwaitWitness(string path)
    {
        static string StateOf(JsonNode row) => row["witness"].Str("state");
        var quorum = Poll(() => Connection.Quorum.Fetch(""), row => StateOf(row) is not ("Unknown" or "Unreachable"), ReachTimeoutS);
        if (StateOf(quorum) != "Unreachable")
            quorum = Poll(() => Connection.Quorum.Fetch(""), row => StateOf(row) is "Held" or null, ArbitrationTimeoutS);
        if (StateOf(quorum) is { } state and not "Held")
            WriteWarning($"The witness {path} is set, but no node holds it yet: it is {state}. See hvlab quorum show.");
        return quorum;
    }
}
