using System.Management.Automation.Remoting;
using System.Management.Automation.Runspaces;
using Builtin = Microsoft.PowerShell.Commands;

namespace Hvlab.Windows;

// PowerShell on Linux has no WS-Management client. These subclasses serve -ComputerName with a
// NodeSession, refuse -VMName and -VMId, and leave all other parameter sets to the built-in cmdlets.

static class PowerShellDirect
{
    public static bool IsAskedOf(PSCmdlet cmdlet) => cmdlet.ParameterSetName is "VMName" or "VMId" or "FilePathVMName" or "FilePathVMId";

    /// <summary>Write an error of the type that scripts catch for a guest without Windows.</summary>
    public static void Refuse(PSCmdlet cmdlet)
    {
        var message = AbsentCommand.Message("PowerShell Direct, which needs a Windows guest", $"{cmdlet.MyInvocation.MyCommand.Name} to a VM");
        Gaps.Record(GapKind.Missing, cmdlet.MyInvocation.MyCommand.Name, message);
        cmdlet.WriteError(new ErrorRecord(new PSRemotingDataStructureException(message), "not-supported", ErrorCategory.OpenError, null));
    }
}

[Cmdlet(VerbsLifecycle.Invoke, "Command", DefaultParameterSetName = "InProcess", RemotingCapability = RemotingCapability.OwnedByCommand)]
public sealed class InvokeCommandCommand : Builtin.InvokeCommandCommand, IDisposable
{
    PSSession[] temporary;
    string sessionParameterSet;

    protected override void BeginProcessing()
    {
        if (ParameterSetName is "ComputerName" or "FilePathComputerName")
        {
            sessionParameterSet = ParameterSetName == "ComputerName" ? "Session" : "FilePathRunspace";
            Session = temporary = NodeSession.Open(this, ComputerName ?? ["localhost"]);
        }
        else if (PowerShellDirect.IsAskedOf(this))
        {
            temporary = [];
            PowerShellDirect.Refuse(this);
        }
        if (ParameterSetName != "InProcess" && ScriptBlock != null) Views.LoadFor(this, ScriptBlock.ToString());
        if (Prepare()) base.BeginProcessing();
    }

    protected override void ProcessRecord()
    {
        if (Prepare()) base.ProcessRecord();
    }

    protected override void EndProcessing()
    {
        if (!Prepare()) return;
        base.EndProcessing();
        if (temporary == null || !AsJob) return;
        var (job, sessions) = (JobRepository.Jobs.MaxBy(one => one.Id), temporary);
        temporary = null;
        System.Threading.ThreadPool.RegisterWaitForSingleObject(job.Finished, (_, _) => NodeSession.Close(sessions), null, -1, executeOnlyOnce: true);
    }

    /// <summary>Choose the parameter set, which binding resets for each input object. Returns false if no node was reached.</summary>
    bool Prepare()
    {
        if (sessionParameterSet != null) Internals.SetParameterSet(this, sessionParameterSet);
        return temporary is not [];
    }

    void IDisposable.Dispose()
    {
        Dispose();
        NodeSession.Close(temporary ?? []);
    }
}

[Cmdlet(VerbsCommon.New, "PSSession", DefaultParameterSetName = "ComputerName", RemotingCapability = RemotingCapability.OwnedByCommand)]
[OutputType(typeof(PSSession))]
public sealed class NewPSSessionCommand : Builtin.NewPSSessionCommand
{
    protected override void BeginProcessing()
    {
        if (ParameterSetName != "ComputerName") base.BeginProcessing();
    }

    protected override void ProcessRecord()
    {
        if (PowerShellDirect.IsAskedOf(this))
        {
            PowerShellDirect.Refuse(this);
            return;
        }
        if (ParameterSetName != "ComputerName")
        {
            base.ProcessRecord();
            return;
        }
        var sessions = NodeSession.Open(this, ComputerName ?? ["localhost"]);
        foreach (var (session, name) in sessions.Zip(Name ?? [])) session.Name = name;
        foreach (var session in sessions)
        {
            Internals.Register(this, session);
            WriteObject(session);
        }
    }

    protected override void EndProcessing()
    {
        if (ParameterSetName != "ComputerName") base.EndProcessing();
    }
}

[Cmdlet(VerbsCommon.Enter, "PSSession", DefaultParameterSetName = "ComputerName", RemotingCapability = RemotingCapability.OwnedByCommand)]
public sealed class EnterPSSessionCommand : Builtin.EnterPSSessionCommand
{
    static readonly string[] Variables = [.. Node.NameVariables, "HVLAB_SESSION", "HVLAB_CLUSTER", SecondHop.LogonVariable];
    static string[] valuesOutside;

    /// <summary>Whether a script is running. PowerShell cannot send its later statements to a session, so it changes nodes instead.</summary>
    internal static bool SwitchesInProcess { get; set; }

    protected override void BeginProcessing()
    {
        if (ParameterSetName != "ComputerName") base.BeginProcessing();
    }

    protected override void ProcessRecord()
    {
        var isNodeSession = ParameterSetName == "Session" && Session?.Runspace.ConnectionInfo is NodeConnectionInfo;
        if (PowerShellDirect.IsAskedOf(this))
        {
            Internals.StopOnError(this); // a script's next statements are meant for the guest
            PowerShellDirect.Refuse(this);
        }
        else if (ParameterSetName != "ComputerName" && !isNodeSession) base.ProcessRecord();
        else if (SwitchesInProcess) SwitchTo(isNodeSession ? Session.ComputerName : ComputerName);
        else if (isNodeSession) Enter();
        else if (NodeSession.Open(this, [ComputerName]) is [var session])
        {
            Session = session;
            Internals.CloseOnExit(session);
            Internals.SetParameterSet(this, "Session");
            Enter();
        }
    }

    void Enter()
    {
        if (Session.Availability == RunspaceAvailability.Available)
        {
            using var setup = PowerShell.Create(Session.Runspace);
            setup.AddScript("[Hvlab.Windows.Prompt]::Install($ExecutionContext)").Invoke();
        }
        base.ProcessRecord();
    }

    void SwitchTo(string computerName)
    {
        try
        {
            var node = NodeSession.Reach(computerName);
            var logon = (Session?.Runspace.ConnectionInfo as NodeConnectionInfo)?.Logon ?? SecondHop.LogOn(this, computerName, node);
            valuesOutside ??= Array.ConvertAll(Variables, Environment.GetEnvironmentVariable);
            Become([node, node, "node", null, logon], SessionState);
        }
        catch (HvlabException error)
        {
            // End the script: its next statements are meant for that node, and must not run on this one.
            Internals.StopOnError(this);
            WriteError(error.ToErrorRecord());
        }
    }

    /// <summary>Undo SwitchTo. Returns false if there is nothing to undo.</summary>
    internal static bool SwitchBack(SessionState session)
    {
        if (valuesOutside == null) return false;
        Become(valuesOutside, session);
        valuesOutside = null;
        return true;
    }

    static void Become(string[] values, SessionState session)
    {
        foreach (var (name, value) in Variables.Zip(values)) Environment.SetEnvironmentVariable(name, value);
        SystemDrive.Mount(session);
    }
}

[Cmdlet(VerbsCommon.Exit, "PSSession")]
public sealed class ExitPSSessionCommand : Builtin.ExitPSSessionCommand
{
    protected override void BeginProcessing()
    {
    }

    protected override void ProcessRecord()
    {
        if (!EnterPSSessionCommand.SwitchBack(SessionState)) base.ProcessRecord();
    }
}
