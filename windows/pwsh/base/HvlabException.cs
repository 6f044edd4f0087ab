namespace Hvlab;

/// <summary>An error with one of hvlab's error codes.</summary>
/// <remarks>PowerShell discards the exceptions of property getters, except for MethodException.</remarks>
public class HvlabException : MethodException
{
    public const int ExitFailed = 1, ExitUsage = 2, ExitNoApi = 3, ExitInconclusive = 4;

    /// <summary>The error for which a record's exception stands. That one has only its message.</summary>
    static readonly System.Runtime.CompilerServices.ConditionalWeakTable<Exception, HvlabException> Originals = new();

    ErrorRecord record;

    public HvlabException(string code, string message, ErrorCategory category = ErrorCategory.InvalidOperation, object target = null)
        : base(message)
    {
        (Code, Category, Target) = (code, category, target);
    }

    protected HvlabException(HvlabException other) : this(other.Code, other.Message, other.Category, other.Target)
    {
        (Status, Body, ExitCode, HResult) = (other.Status, other.Body, other.ExitCode, other.HResult);
        (IsLabLimit, IsGapRecorded) = (other.IsLabLimit, other.IsGapRecorded);
        IsInjected = other.IsInjected;
        MissingNames = other.MissingNames;
    }

    public string Code { get; }
    public ErrorCategory Category { get; }
    public object Target { get; }

    /// <summary>The name that does not exist, or the missing parameters. A rehearsal suggests options for them.</summary>
    internal string[] MissingNames { get; set; } = [];

    /// <summary>The HTTP status, or 0 if the error is not the API's.</summary>
    public int Status { get; init; }

    /// <summary>The API's whole response.</summary>
    public JsonNode Body { get; init; }

    /// <summary>The exit code of `hvlab shell` if this error ends the script.</summary>
    public int ExitCode { get; init; } = ExitFailed;

    /// <summary>Whether the cause is a limit that only hvlab has. Throwing the error then records a gap.</summary>
    public bool IsLabLimit { get; init; }

    /// <summary>Whether an armed fault has raised the error. It is then no gap of hvlab.</summary>
    public bool IsInjected { get; init; }

    /// <summary>Whether a gap already stands for this error, so that throwing the error, or throwing it again, adds none.</summary>
    internal bool IsGapRecorded { get; set; }

    public override ErrorRecord ErrorRecord =>
        record ??= new ErrorRecord(CreateStandIn(), Code, Category, Target);

    Exception CreateStandIn()
    {
        var standIn = new ParentContainsErrorRecordException(this);
        Originals.Add(standIn, this);
        return standIn;
    }

    internal static string[] MissingNamesOf(Exception error)
    {
        var cause = Originals.TryGetValue(error, out var original) ? original : Find(error);
        return cause?.MissingNames ?? [];
    }

    public ErrorRecord ToErrorRecord() => new(this, Code, Category, Target);

    public HvlabException WithHResult(uint hresult)
    {
        HResult = unchecked((int)hresult);
        return this;
    }

    /// <summary>The error for a name that does not exist, with the nearest one that does.</summary>
    public static HvlabException Unknown(string code, string kind, string name, IEnumerable<string> known)
    {
        var nearest = Names.Nearest(name, known);
        var hint = nearest == null ? "" : $"; did you mean '{nearest}'?";
        return new(code, $"there is no {kind} '{name}'{hint}", ErrorCategory.ObjectNotFound, name) { MissingNames = [name ?? ""] };
    }

    public static HvlabException NoApi(string message) =>
        new("no-api", message, ErrorCategory.ConnectionError) { ExitCode = ExitNoApi };

    /// <summary>The HvlabException that caused an error, if one did.</summary>
    public static HvlabException Find(Exception error)
    {
        for (; error != null; error = error.InnerException)
        {
            if (error is HvlabException ours) return ours;
        }
        return null;
    }
}
