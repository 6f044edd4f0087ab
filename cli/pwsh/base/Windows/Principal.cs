namespace Hvlab.Windows;

// Many scripts begin by checking that they run as an administrator, with two classes that throw on
// Linux. In a session their names mean these, whose user administers the emulated node.

public sealed class WindowsIdentity
{
    public static WindowsIdentity GetCurrent() => new();

    public string Name => @"HVLAB\Administrator";
    public bool IsAuthenticated => true;
    public bool IsSystem => false;
    public string[] Groups => [WindowsPrincipal.AdministratorsSid];
}

public sealed class WindowsPrincipal(WindowsIdentity identity)
{
    internal const string AdministratorsSid = "S-1-5-32-544";

    public WindowsIdentity Identity => identity;

    public bool IsInRole(object role) =>
        new[] { "Administrator", "Administrators", @"BUILTIN\Administrators", "544", AdministratorsSid }.Any(name => Names.Same(name, role?.ToString()));
}
