#nullable enable
namespace Hvlab.Windows;

/// <summary>Stands for System.DirectoryServices.ActiveDirectory.Domain. It has only a name.</summary>
public sealed class Domain
{
    Domain() { }

    public static Domain GetComputerDomain() => new();

    public static Domain GetCurrentDomain() => new();

    public string Name => Node.Domain;

    public override string ToString() => Name;
}
