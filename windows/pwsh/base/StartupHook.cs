using System.Reflection;
using System.Runtime.CompilerServices;

/// <summary>Runs before the Main of every .NET program that inherits DOTNET_STARTUP_HOOKS. The runtime fixes these names.</summary>
static class StartupHook
{
    public static void Initialize()
    {
        if (Assembly.GetEntryAssembly()?.GetName().Name == "pwsh") StartPowerShell();
    }

    // Not inlined, so that other programs do not load PowerShell's assemblies.
    [MethodImpl(MethodImplOptions.NoInlining)]
    static void StartPowerShell()
    {
        AppDomain.CurrentDomain.ProcessExit += (_, _) => FitExitCode();
        Hvlab.ModulePath.RememberFirst();
        var request = Hvlab.Shell.Request.Take();
        if (request != null) Hvlab.Shell.Program.CompileAhead();
        try
        {
            Hvlab.Windows.Surround.Install();
        }
        catch (Exception error)
        {
            // Without the surround, Restart-Computer would restart the real machine.
            Console.Error.WriteLine($"hvlab: cannot emulate a node in this version of PowerShell ({error.GetBaseException().Message}): "
                + "set HVLAB_PWSH to PowerShell 7.5 or 7.6");
            Environment.Exit(HvlabException.ExitFailed);
        }
        if (request != null) Environment.Exit(Hvlab.Shell.Program.Run(request));
    }

    /// <summary>Linux keeps only the low byte of an exit code, which would make a success of 256.</summary>
    static void FitExitCode()
    {
        var code = Environment.ExitCode;
        if (code is >= 0 and <= byte.MaxValue) return;
        Environment.ExitCode = (byte)code == 0 ? byte.MaxValue : (byte)code;
        Console.Error.WriteLine($"hvlab: exit code {code} is reported as {Environment.ExitCode}, because Linux has only 0 to 255");
    }
}
