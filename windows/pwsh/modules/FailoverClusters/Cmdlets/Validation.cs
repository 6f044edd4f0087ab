using System.IO;

namespace Microsoft.FailoverClusters.PowerShell;

public abstract class TestClusterBody : ScopedCmdlet
{
    static readonly Dictionary<string, string> Findings = new()
    {
        ["Warning"] = "some warnings",
        ["Failed"] = "failures",
        ["Canceled"] = "that it was canceled",
    };

    List<string> nodes;

    public string[] Node { get; set; }
    public string[] Include { get; set; }
    public string[] Ignore { get; set; }
    public SwitchParameter List { get; set; }
    public string ReportName { get; set; }
    public SwitchParameter Force { get; set; }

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
        var summary = $"\nTest Result:\n{validation.Str("result")}\n{validation.Str("message")}\nTest report file: {path}";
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
