using System.Reflection;

namespace Hvlab;

/// <summary>The base of the cmdlets that the catalogue declares. It does what their rows say.</summary>
/// <remarks>
/// A cmdlet is two classes. Its body is abstract, and has a plain property for each parameter that it reads. ModuleSource
/// derives a class with the signature, which differs between labs, and which passes each argument on to the body.
/// </remarks>
public abstract class CatalogueCmdlet : HvlabCmdlet
{
    static readonly Dictionary<Type, CatalogueRow> declarations = [];

    /// <summary>The parameters that were bound before the first pipeline object.</summary>
    List<string> onCommandLine = [];

    bool isChecked;

    protected abstract string DeclarationText { get; }

    /// <summary>The cmdlet's row in the catalogue.</summary>
    public CatalogueRow Declaration
    {
        get
        {
            lock (declarations)
            {
                if (declarations.TryGetValue(GetType(), out var row)) return row;
                return declarations[GetType()] = CatalogueText.Parse(DeclarationText, GetType().Name)[0];
            }
        }
    }

    static bool IsStrict => Modules.StrictRelease != "";

    /// <summary>PowerShell reads a parameter to restore its default after each pipeline object.</summary>
    protected T ReadArgument<T>(string name) => Convert(GetType().BaseType.GetProperty(name)?.GetValue(this), typeof(T)) is T value ? value : default;

    protected void PassArgument(string name, object value)
    {
        if (GetType().BaseType.GetProperty(name) is PropertyInfo property) property.SetValue(this, Convert(value, property.PropertyType));
    }

    static object Convert(object value, Type type) => value == null || type.IsInstanceOfType(value) ? value : LanguagePrimitives.ConvertTo(value, type);

    protected override void BeginProcessing()
    {
        base.BeginProcessing();
        onCommandLine = [.. MyInvocation.BoundParameters.Keys];
    }

    /// <summary>Fail for what is refused. For the first object, also warn of what is ignored, and record what Windows would refuse.</summary>
    protected virtual void CheckCall()
    {
        var isFirst = !isChecked;
        isChecked = true;
        if (Declaration.State == "refused") new Rehearsal.Stub("command", Declaration.Name).Suggest();
        if (Declaration.State == "refused") throw Refusal(Declaration, MyInvocation.InvocationName.Contains('-') ? MyInvocation.InvocationName : Declaration.Name);
        if (isFirst && !IsStrict && (MyInvocation.BoundParameters.Count > 0 || Declaration.Has("since")))
        {
            var problems = CallCheck.OfBoundCall(Declaration, MyInvocation, onCommandLine);
            if (problems.Count > 0) Gaps.Record(GapKind.NotOnWindows, Declaration.Name, string.Join(' ', problems));
        }
        if (Declaration.Has("credssp")) Windows.SecondHop.CheckCmdlet(Declaration.Name);
        foreach (var parameter in Declaration.Parameters)
        {
            if (IsStrict && CallCheck.SizeProblem(parameter, MyInvocation.BoundParameters.GetValueOrDefault(parameter.Name)) is { } problem)
                Personality.Refuse(Declaration.Name, new HvlabException("out-of-range", $"-{parameter.Name} {problem}.", ErrorCategory.InvalidArgument));
            if (CallCheck.MissingCompanion(parameter, MyInvocation.BoundParameters) is { } omission)
                Personality.Refuse(Declaration.Name, new HvlabException("bad-request", $"-{parameter.Name} {omission}.", ErrorCategory.InvalidArgument));
            if (parameter.State is not ("ignored" or "refused")) continue;
            if (!MyInvocation.BoundParameters.TryGetValue(parameter.Name, out var value) || parameter.IsHarmless(value)) continue;
            if (parameter.Option("same-as") is { } other && Equals(value, MyInvocation.BoundParameters.GetValueOrDefault(other))) continue;
            if (parameter.State == "refused") throw Refusal(parameter, $"{Declaration.Name} -{parameter.Name}");
            var allowsSecondHop = parameter.Name == "Credential" && IsStrict && Windows.SecondHop.LacksCredentials;
            if (isFirst && !allowsSecondHop) Unmodelled.Parameters(this, parameter.Name);
        }
    }

    static HvlabException Refusal(CatalogueRow row, string subject) =>
        new("not-supported", $"Not supported: {row.Text} Test {subject} on Windows.", ErrorCategory.NotImplemented);

    /// <summary>The error as the module's exception type.</summary>
    protected abstract HvlabException Translate(HvlabException error);

    /// <summary>In a strict lab, the record has Windows' id and category. The exception keeps hvlab's code.</summary>
    public override ErrorRecord ToErrorRecord(HvlabException error)
    {
        error = Translate(error);
        if (!IsStrict || error.Category == ErrorCategory.NotImplemented) return error.ToErrorRecord();
        var module = System.IO.Path.GetFileNameWithoutExtension(GetType().Assembly.Location); // Add-Type gives the assembly a random name
        var windows = OwnError(error.Code) ?? Catalogue.Find(module, "error", error.Code);
        return new ErrorRecord(error, windows.Option("id") ?? Declaration.Name, Enum.Parse<ErrorCategory>(windows.Option("category")), error.Target);
    }

    /// <summary>The cmdlet's own row for an error code, if it applies to this call.</summary>
    CatalogueRow OwnError(string code) => Declaration.Children.Find(row => row.Kind == "error" && row.Name == code
        && (row.Option("with") is not { } parameter || MyInvocation.BoundParameters.ContainsKey(parameter)));

    /// <summary>On Windows, a cmdlet without -WhatIf acts whatever $WhatIfPreference says.</summary>
    protected new bool ShouldProcess(string target, string action)
    {
        if (IsStrict) return !Declaration.Has("whatif") || Ask(() => base.ShouldProcess(target, action), target, action, "-Confirm:$false");
        var isConfirmGiven = MyInvocation.BoundParameters.ContainsKey("Confirm");
        var proceeds = base.ShouldProcess(target, action);
        if (!proceeds && !Declaration.Has("whatif") && !isConfirmGiven && !MyInvocation.BoundParameters.ContainsKey("WhatIf"))
            RecordDifference("has no -WhatIf, and makes its change whatever $WhatIfPreference says");
        if (proceeds && Declaration.Has("confirms") && !isConfirmGiven && !IsConfirmationOff && !MyInvocation.BoundParameters.ContainsKey("Force"))
            RecordDifference("asks for confirmation unless it gets -Confirm:$false");
        return proceeds;
    }

    /// <summary>Ask as Windows does: -Confirm:$false answers a cmdlet whose row has `confirms`, and only -Force answers any other.</summary>
    protected override bool Confirm(string target, string action, bool force)
    {
        var hasForce = Declaration.Parameters.Exists(parameter => parameter.Name == "Force" && parameter.IsIn(IsStrict ? Modules.StrictRelease : null));
        var needsForce = hasForce && !Declaration.Has("confirms");
        if (IsStrict && force && Declaration.Has("confirms") && !Unmodelled.IsWhatIf(this)) return true;
        if (!ShouldProcess(target, action)) return false;
        if (force || (IsStrict && !needsForce)) return true;
        if (!IsStrict && MyInvocation.BoundParameters.ContainsKey("Confirm"))
        {
            if (needsForce) RecordDifference("asks for confirmation unless it gets -Force");
            return true;
        }
        var remedy = hasForce ? "-Force" : Declaration.Has("confirms") ? "-Confirm:$false" : "-Force, which only hvlab has,";
        return Ask(() => ShouldContinue($"{action}: {target}. Are you sure?", "Confirm"), target, action, remedy);
    }

    protected bool IsConfirmationOff => GetVariableValue("ConfirmPreference")?.ToString() == "None";

    void RecordDifference(string behaviour) => Gaps.Record(GapKind.NotOnWindows, Declaration.Name, $"On Windows, {Declaration.Name} {behaviour}.");
}
