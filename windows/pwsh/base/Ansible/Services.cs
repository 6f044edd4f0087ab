using System.Runtime.CompilerServices;
using Hvlab.Windows;

namespace Ansible.Windows.SCManager;

/// <summary>A service's configuration for win_service, which starts and stops it with the cmdlets. It cannot be changed.</summary>
public sealed class Service(string name, object rights = null)
{
    Hvlab.Windows.Service service = Read(name);

    static Hvlab.Windows.Service Read(string name) => new Machine(Node.Current).Services().Single(one => Names.Same(one.Name, name));

    /// <summary>A value of an enum that the module has compiled.</summary>
    static object Value(string type, string value) =>
        Enum.Parse(LanguagePrimitives.ConvertTo<Type>($"{typeof(Service).Namespace}.{type}"), value, ignoreCase: true);

    void Refuse([CallerMemberName] string setting = "") => throw new HvlabException("not-supported",
        $"hvlab cannot change the {setting} of {name}: a service can only be started and stopped", ErrorCategory.NotImplemented);

    public string ServiceName => service.Name;
    public object State => Value("ServiceStatus", service.IsRunning ? "Running" : "Stopped");
    public object ControlsAccepted => Value("ControlsAccepted", service.IsRunning && name == Machine.ClusterService ? "Stop" : "None");
    public List<string> DependedBy => [];

    public string DisplayName { get => service.DisplayName; set => Refuse(); }
    public object StartType { get => Value("ServiceStartType", service.IsEnabled ? "AutoStart" : "Disabled"); set => Refuse(); }
    public object ServiceType { get => Value("ServiceType", "Win32OwnProcess"); set => Refuse(); }
    public object ErrorControl { get => Value("ErrorControl", "Normal"); set => Refuse(); }
    public object ServiceSidInfo { get => Value("ServiceSidInfo", "None"); set => Refuse(); }
    public object Account { get => new NTAccount(@"NT AUTHORITY\SYSTEM"); set => Refuse(); }
    public object FailureActions
    {
        get => new { Actions = Array.Empty<object>(), Command = (string)null, RebootMsg = (string)null, ResetPeriod = (uint?)null };
        set => Refuse();
    }

    public bool FailureActionsOnNonCrashFailures { get => false; set => Refuse(); }
    public List<string> DependentOn { get => []; set => Refuse(); }
    public List<string> RequiredPrivileges { get => []; set => Refuse(); }
    public string Description { get => null; set => Refuse(); }
    public string Path { get => null; set => Refuse(); }
    public string LoadOrderGroup { get => null; set => Refuse(); }
    public uint? PreShutdownTimeout { get => null; set => Refuse(); }
    public string Password { set => Refuse(); }

    public void Delete() => Refuse("existence");
    public void Refresh() => service = Read(name);
}
