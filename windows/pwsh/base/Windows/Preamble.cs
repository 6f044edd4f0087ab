using System.Collections.ObjectModel;
using System.Management.Automation.Language;
using Microsoft.PowerShell;

namespace Hvlab.Windows;

/// <summary>The lines with which many Windows scripts begin, and which PowerShell refuses on Linux.</summary>
static class Preamble
{
    /// <summary>The cmdlets are replaced when they are called, so that their assemblies need not be loaded at every start.</summary>
    public static void OnCommandFound(object sender, CommandLookupEventArgs lookup)
    {
        if (lookup.Command is ExternalScriptInfo script) AcceptDesktopEdition(script);
        var replacement = (lookup.Command as CmdletInfo)?.Name switch
        {
            "Get-ExecutionPolicy" => typeof(GetExecutionPolicyCommand),
            "Set-ExecutionPolicy" => typeof(SetExecutionPolicyCommand),
            "Unblock-File" => typeof(UnblockFileCommand),
            var name => TranscriptCommand.Replacing(name),
        };
        if (replacement != null) lookup.Command = new CmdletInfo(lookup.Command.Name, replacement);
    }

    /// <summary>A session stands for Windows PowerShell, so it meets `#Requires -PSEdition Desktop`.</summary>
    static void AcceptDesktopEdition(ExternalScriptInfo script)
    {
        if (!script.Path.EndsWith(".ps1", StringComparison.OrdinalIgnoreCase)) return; // -File may name a pipe
        try
        {
            if (script.ScriptContents.Contains("-PSEdition", StringComparison.OrdinalIgnoreCase)
                && script.ScriptBlock.Ast is ScriptBlockAst { ScriptRequirements: { RequiredPSEditions: [var edition] } requirements }
                && Names.Same(edition, "Desktop"))
                Internals.SetProperty(requirements, nameof(requirements.RequiredPSEditions), ReadOnlyCollection<string>.Empty);
        }
        catch (RuntimeException)
        {
            // PowerShell reports a file that it cannot read or parse when it runs the script.
        }
    }
}

/// <summary>Execution policies are stored and read back, but stop no script.</summary>
static class ExecutionPolicies
{
    const string ProcessVariable = "PSExecutionPolicyPreference";

    /// <summary>The first scope that has a policy decides.</summary>
    public static readonly ExecutionPolicyScope[] Scopes =
    [
        ExecutionPolicyScope.MachinePolicy, ExecutionPolicyScope.UserPolicy, ExecutionPolicyScope.Process,
        ExecutionPolicyScope.CurrentUser, ExecutionPolicyScope.LocalMachine,
    ];

    static NodeRecords<string> Records => new(Node.Current, "ExecutionPolicies");

    public static ExecutionPolicy Effective => Scopes.Select(Of).FirstOrDefault(policy => policy != ExecutionPolicy.Undefined, ExecutionPolicy.Unrestricted);

    public static ExecutionPolicy Of(ExecutionPolicyScope scope)
    {
        var stored = scope == ExecutionPolicyScope.Process ? Environment.GetEnvironmentVariable(ProcessVariable) : Records.Find($"{scope}");
        if (Enum.TryParse(stored, ignoreCase: true, out ExecutionPolicy policy)) return policy;
        return scope == ExecutionPolicyScope.LocalMachine ? ExecutionPolicy.Unrestricted : ExecutionPolicy.Undefined;
    }

    public static void Set(ExecutionPolicyScope scope, ExecutionPolicy policy)
    {
        if (scope is ExecutionPolicyScope.MachinePolicy or ExecutionPolicyScope.UserPolicy)
            throw new HvlabException("CantSetGroupPolicy", $"only Group Policy sets the scope {scope}: choose another", ErrorCategory.InvalidArgument, scope);
        if (scope == ExecutionPolicyScope.Process) Environment.SetEnvironmentVariable(ProcessVariable, $"{policy}");
        else Records.Put($"{scope}", $"{policy}");
    }
}

[Cmdlet(VerbsCommon.Get, "ExecutionPolicy"), OutputType(typeof(ExecutionPolicy))]
public sealed class GetExecutionPolicyCommand : HvlabCmdlet
{
    [Parameter(Position = 0, ValueFromPipelineByPropertyName = true)] public ExecutionPolicyScope? Scope { get; set; }
    [Parameter] public SwitchParameter List { get; set; }

    protected override void Process()
    {
        if (List) ForEach(ExecutionPolicies.Scopes, scope => WriteObject(new { Scope = scope, ExecutionPolicy = ExecutionPolicies.Of(scope) }));
        else WriteObject(Scope == null ? ExecutionPolicies.Effective : ExecutionPolicies.Of(Scope.Value));
    }
}

[Cmdlet(VerbsCommon.Set, "ExecutionPolicy", SupportsShouldProcess = true)]
public sealed class SetExecutionPolicyCommand : HvlabCmdlet
{
    [Parameter(Position = 0, Mandatory = true, ValueFromPipeline = true)] public ExecutionPolicy ExecutionPolicy { get; set; }
    [Parameter(Position = 1, ValueFromPipelineByPropertyName = true)] public ExecutionPolicyScope Scope { get; set; } = ExecutionPolicyScope.LocalMachine;
    [Parameter] public SwitchParameter Force { get; set; }

    protected override void Process()
    {
        if (!ShouldProcess($"{ExecutionPolicy}")) return;
        ExecutionPolicies.Set(Scope, ExecutionPolicy);
        if (ExecutionPolicy is ExecutionPolicy.Restricted or ExecutionPolicy.AllSigned)
            Gaps.Record(GapKind.Ignored, "Set-ExecutionPolicy", $"hvlab stores the execution policy {ExecutionPolicy}, but runs every script.");
    }
}

/// <summary>A cmdlet for files or folders that must exist.</summary>
public abstract class ItemCommand : HvlabCmdlet
{
    [Parameter(Position = 0, ValueFromPipeline = true, ParameterSetName = "ByPath", HelpMessage = "Paths of files or folders."), SupportsWildcards]
    public string[] Path { get; set; } = ["."];

    [Parameter(Mandatory = true, ValueFromPipelineByPropertyName = true, ParameterSetName = "ByLiteralPath", HelpMessage = "Paths without wildcards.")]
    [Alias("PSPath", "LP")]
    public string[] LiteralPath { get; set; }

    protected abstract void Process(string path);

    protected override void Process() => ForEach(LiteralPath ?? Path, typed =>
    {
        var path = NetworkPaths.ToAlias(typed);
        try
        {
            foreach (var resolved in GetResolvedProviderPathFromPSPath(LiteralPath == null ? path : WildcardPattern.Escape(path), out _))
                Process(Boundary.Show(resolved));
        }
        catch (SessionStateException error)
        {
            WriteError(new ErrorRecord(error.ErrorRecord, error));
        }
    });
}

/// <summary>No file of a node is marked as downloaded, so there is nothing to remove.</summary>
[Cmdlet(VerbsSecurity.Unblock, "File", DefaultParameterSetName = "ByPath", SupportsShouldProcess = true)]
public sealed class UnblockFileCommand : ItemCommand
{
    protected override void Process(string path) => ShouldProcess(path);
}
