namespace Hvlab.Net;

public abstract class CredSspRoleCmdlet : HvlabCmdlet
{
    [Parameter(Position = 0, Mandatory = true, HelpMessage = "Client delegates credentials, and Server accepts them."), ValidateSet("Client", "Server")]
    public string Role { get; set; }

    protected bool IsServerRole => Names.Same(Role, "Server");
}

[Cmdlet(VerbsLifecycle.Enable, "WSManCredSSP")]
[Help("Lets the node delegate or accept credentials, so that a remote session can make a second hop.",
    Examples = ["Enable-WSManCredSSP -Role Client -DelegateComputer node2 -Force"])]
public sealed class EnableWSManCredSspCommand : CredSspRoleCmdlet
{
    [Parameter(Position = 1, HelpMessage = "The names to which a client delegates. They may contain *."), ValidateNotNullOrEmpty]
    public string[] DelegateComputer { get; set; }

    [Parameter(HelpMessage = "Do not ask for confirmation.")] public SwitchParameter Force { get; set; }

    protected override void Process()
    {
        if (IsServerRole != (DelegateComputer == null))
            throw new HvlabException("bad-request", "pass -DelegateComputer with the role Client, and only with that role", ErrorCategory.InvalidArgument);
        if (!Force && !Confirm(Node.Current, "Enable-WSManCredSSP", force: false)) return;
        var roles = new Windows.CredSsp(Node.Current);
        if (IsServerRole) roles.IsServer = true;
        else Array.ForEach(DelegateComputer, roles.AddTarget);
        WriteObject(new { Basic = "true", Kerberos = "false", Negotiate = "true", Certificate = "false", CredSSP = "true" });
    }
}

[Cmdlet(VerbsLifecycle.Disable, "WSManCredSSP")]
[Help("Stops the node delegating or accepting credentials. Open sessions keep theirs.", Examples = ["Disable-WSManCredSSP -Role Server"])]
public sealed class DisableWSManCredSspCommand : CredSspRoleCmdlet
{
    protected override void Process()
    {
        var roles = new Windows.CredSsp(Node.Current);
        if (IsServerRole) roles.IsServer = false;
        else roles.ClearTargets();
    }
}

[Cmdlet(VerbsCommon.Get, "WSManCredSSP"), OutputType(typeof(string))]
[Help("Says whether the node delegates credentials, and whether it accepts them.", Examples = ["Get-WSManCredSSP"])]
public sealed class GetWSManCredSspCommand : HvlabCmdlet
{
    // The output is two sentences, in which scripts search for these phrases.
    protected override void Process()
    {
        var roles = new Windows.CredSsp(Node.Current);
        var targets = string.Join(',', roles.Targets.Select(target => $"wsman/{target}"));
        WriteObject(targets == "" ? "The machine is not configured to allow delegating fresh credentials."
            : $"The machine is configured to allow delegating fresh credentials to the following target(s): {targets}");
        WriteObject($"This computer is {(roles.IsServer ? "" : "not ")}configured to receive credentials from a remote client computer.");
    }
}
