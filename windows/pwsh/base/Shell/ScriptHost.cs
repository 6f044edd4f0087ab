using System.Globalization;
using System.Management.Automation.Host;
using System.Management.Automation.Runspaces;

namespace Hvlab.Shell;

/// <summary>The PowerShell host of a script: it records `exit`, and which session later lines go to.</summary>
sealed class ScriptHost(Report report) : PSHost, IHostSupportsInteractiveSession
{
    Runspace entered;

    public Runspace Local { get; set; }
    public int? ExitCode { get; set; }

    public override string Name => "hvlab";
    public override Version Version => typeof(PSObject).Assembly.GetName().Version;
    public override Guid InstanceId { get; } = Guid.NewGuid();
    public override PSHostUserInterface UI { get; } = new ScriptUserInterface(report);
    public override CultureInfo CurrentCulture => CultureInfo.CurrentCulture;
    public override CultureInfo CurrentUICulture => CultureInfo.CurrentUICulture;

    public override void SetShouldExit(int exitCode) => ExitCode = exitCode;
    public override void EnterNestedPrompt() => throw new PSInvalidOperationException("a script has no prompt: run hvlab shell at a terminal");
    public override void ExitNestedPrompt() { }
    public override void NotifyBeginApplication() => report.ClearProgress();
    public override void NotifyEndApplication() { }

    public bool IsRunspacePushed => entered != null;
    public Runspace Runspace => entered ?? Local;
    public void PushRunspace(Runspace runspace) => entered = runspace;
    public void PopRunspace() => entered = null;
}
