using System.Text;
using Builtin = Microsoft.PowerShell.Commands;

namespace Hvlab.Windows;

/// <summary>Windows PowerShell's `-Encoding Byte`. The name binds to a marker, which the content cmdlets turn into -AsByteStream.</summary>
sealed class ByteEncoding : EncodingProvider
{
    static readonly Encoding Marker = new ASCIIEncoding();

    public override Encoding GetEncoding(int codepage) => null;

    public override Encoding GetEncoding(string name) =>
        "Byte".Equals(name, StringComparison.OrdinalIgnoreCase) && Internals.RunningCommand() is Builtin.ContentCommandBase ? Marker : null;

    public static void Apply(object dynamicParameters)
    {
        if (dynamicParameters is not Builtin.FileSystemContentDynamicParametersBase parameters || !ReferenceEquals(parameters.Encoding, Marker)) return;
        parameters.AsByteStream = true;
        Internals.SetProperty(parameters, nameof(parameters.WasStreamTypeSpecified), false); // or PowerShell warns that both were given
    }
}

[Cmdlet(VerbsCommon.Get, "Content", DefaultParameterSetName = "Path")]
public sealed class GetContentCommand : Builtin.GetContentCommand
{
    protected override void BeginProcessing()
    {
        ByteEncoding.Apply(RetrievedDynamicParameters);
        base.BeginProcessing();
    }
}

[Cmdlet(VerbsCommon.Set, "Content", DefaultParameterSetName = "Path", SupportsShouldProcess = true)]
public sealed class SetContentCommand : Builtin.SetContentCommand
{
    protected override void BeginProcessing()
    {
        ByteEncoding.Apply(RetrievedDynamicParameters);
        base.BeginProcessing();
    }
}

[Cmdlet(VerbsCommon.Add, "Content", DefaultParameterSetName = "Path", SupportsShouldProcess = true)]
public sealed class AddContentCommand : Builtin.AddContentCommand
{
    protected override void BeginProcessing()
    {
        ByteEncoding.Apply(RetrievedDynamicParameters);
        base.BeginProcessing();
    }
}
