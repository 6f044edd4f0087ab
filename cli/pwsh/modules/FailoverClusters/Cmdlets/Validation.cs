using System.IO;

namespace Microsoft.FailoverClusters.PowerShell;

[Cmdlet("Test", "Cluster", SupportsShouldProcess = true), OutputType(typeof(FileInfo), typeof(ClusterTestInfo))]
[Help(
    "Validates nodes, and writes the report to the current folder.",
    Description = "Tests that do not pass are reported as warnings. Ctrl-C cancels the validation.",
    Examples = ["Test-Cluster -Node node1,node2", "Test-Cluster -Include Network,Inventory"])]
public sealed class TestClusterCommand : ScopedCmdlet
{
    static readonly Dictionary<string, string> Findings = new()
    {
        ["Warning"] = "some warnings",
        ["Failed"] = "failures",
        ["Canceled"] = "that it was canceled",
    };

    List<string> nodes;

    [Parameter(Position = 0, HelpMessage = "The nodes. Default: the cluster's."), ValidateNotNullOrEmpty]
    public string[] Node { get; set; }

    [Parameter(HelpMessage = "Only these tests or categories."), ValidateNotNullOrEmpty]
    public string[] Include { get; set; }

    [Parameter(HelpMessage = "All but these tests or categories."), ValidateNotNullOrEmpty]
    public string[] Ignore { get; set; }

    [Parameter(HelpMessage = "Lists the tests, and runs none.")]
    public SwitchParameter List { get; set; }

    [Parameter(HelpMessage = "The report's name or path, without .htm."), ValidateNotNullOrEmpty]
    public string ReportName { get; set; }

    [Parameter(HelpMessage = NoEffect)]
    public object[] Disk { get; set; }

    [Parameter(HelpMessage = NoEffect)]
    public object[] Pool { get; set; }

    [Parameter(HelpMessage = "Accepted: validation takes nothing offline, and does not ask.")]
    public SwitchParameter Force { get; set; }

    [Parameter(HelpMessage = NoEffect)]
    public SwitchParameter KeepLocalStoragePoolsOnline { get; set; }

    private protected override void Run()
    {
        var named = ClusterNode.PlainNames(Node ?? Targets<ClusterNode>([], "node"));
        (nodes ??= []).AddRange(named);
    }

    protected override void EndProcessing()
    {
        if (nodes is not null)
            Attempt(List ? WriteTests : Validate);
    }

    void WriteTests()
    {
        foreach (var row in Api.List($"/validation-tests"))
            WriteObject(new ClusterTestInfo(row.Str("category"), row.Str("name"), row.Str("description")));
    }

    void Validate()
    {
        if (!ShouldProcess(nodes.Count > 0 ? string.Join(", ", nodes.Distinct()) : "all nodes", "Validate"))
            return;
        var folder = (ReportName ?? "")[..((ReportName ?? "").LastIndexOfAny(['/', '\\']) + 1)];
        var number = Api.Post($"/validations", new
        {
            nodes = nodes.Distinct().ToArray(),
            include = Include,
            ignore = Ignore,
            report = ReportName?[folder.Length..],
        }).Long("validation");
        var validation = Follow(number);
        foreach (var test in validation.Rows("tests"))
        {
            if (Findings.TryGetValue(test.Str("result") ?? "", out var finding))
                WriteWarning($"{test.Str("category")} - {test.Str("name")}: The test reported {finding}.");
        }
        var report = Api.Get($"/validations/{number}/report");
        var path = $"{folder}{report.Str("report")}.htm";
        var summary = $"\nTest Result:\n{validation.Str("result")}\n{validation.Str("sentence")}\nTest report file: {path}";
        if (validation.Str("result") == "ClusterApproved")
            WriteVerbose(summary);
        else
            WriteWarning(summary);
        WriteFile(path, report.Str("html"));
    }

    /// <summary>Returns the validation once it has ended, and cancels it if the wait is stopped.</summary>
    JsonNode Follow(long number)
    {
        JsonNode ended = null;
        try
        {
            return ended = Poll(
                () => Api.Get($"/validations/{number}"),
                row =>
                {
                    Progress("Validating", row.Str("doing") is { Length: > 0 } doing ? doing : row.Str("state"));
                    return row.Str("state") != "Running";
                },
                null);
        }
        finally
        {
            if (ended is null && Stopping)
                PostUnless("not-running", Api, $"/validations/{number}/cancel");
        }
    }
}
