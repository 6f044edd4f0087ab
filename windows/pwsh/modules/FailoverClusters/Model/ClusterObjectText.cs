namespace Microsoft.FailoverClusters.PowerShell;

// In hvlab 0.1.0, OwnerNode, Group and ResourceType were strings. These members keep the scripts
// working that treat them so.
public abstract partial class ClusterObject
{
    [Hidden] public bool Contains(string text) => Name.Contains(text, StringComparison.Ordinal);
    [Hidden] public bool EndsWith(string text) => Name.EndsWith(text, StringComparison.Ordinal);
    [Hidden] public int IndexOf(string text) => Name.IndexOf(text, StringComparison.Ordinal);
    [Hidden] public int LastIndexOf(string text) => Name.LastIndexOf(text, StringComparison.Ordinal);
    [Hidden] public string PadLeft(int width, char padding = ' ') => Name.PadLeft(width, padding);
    [Hidden] public string PadRight(int width, char padding = ' ') => Name.PadRight(width, padding);
    [Hidden] public string Replace(string old, string text) => Name.Replace(old, text);
    [Hidden] public string[] Split(string separator = " ") => Name.Split(separator);
    [Hidden] public bool StartsWith(string text) => Name.StartsWith(text, StringComparison.Ordinal);
    [Hidden] public string Substring(int start) => Name[start..];
    [Hidden] public string Substring(int start, int length) => Name.Substring(start, length);
    [Hidden] public string ToLower() => Name.ToLowerInvariant();
    [Hidden] public string ToUpper() => Name.ToUpperInvariant();
    [Hidden] public string Trim(params char[] characters) => Name.Trim(characters);
    [Hidden] public string TrimEnd(params char[] characters) => Name.TrimEnd(characters);
    [Hidden] public string TrimStart(params char[] characters) => Name.TrimStart(characters);

    public static string operator +(ClusterObject left, string right) => left.Name + right;

    // Without this overload, PowerShell would convert `right` to a string and join the two names.
    public static string operator +(ClusterObject left, ClusterObject right) =>
        throw ClusterCmdletException.Usage(
            $"Cannot add {right} to {left}: to collect objects, start with an array, @().");
}
