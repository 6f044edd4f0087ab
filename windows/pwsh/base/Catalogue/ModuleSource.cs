using System.Text;

namespace Hvlab;

/// <summary>Writes the C# that declares a module's cmdlets, enums and derived properties. Compile.ps1 compiles it with the module.</summary>
public sealed class ModuleSource
{
    const string Hidden = "[Hidden, Newtonsoft.Json.JsonIgnore] ";

    static readonly List<CatalogueRow> AnyArguments = CatalogueText.Parse("""
        -InputObject PSObject in=*:piped -- Not used.
        -Arguments object[] in=*:rest -- Not used.
        """, nameof(AnyArguments));

    readonly StringBuilder source = new();
    readonly CatalogueRow module;
    readonly string strictRelease;

    ModuleSource(CatalogueRow module, string strictRelease)
    {
        this.module = module;
        this.strictRelease = strictRelease;
    }

    bool IsStrict => !string.IsNullOrEmpty(strictRelease);

    /// <summary>The source, which is empty for a module that is not in the catalogue.</summary>
    /// <param name="strictRelease">The release of a strict lab, or "" for a lab that is not strict.</param>
    public static string Of(string moduleName, string strictRelease) =>
        Catalogue.Find(moduleName, "module", moduleName) is { } module ? new ModuleSource(module, strictRelease).Write() : "";

    string Write()
    {
        source.AppendLine("#pragma warning disable CS0108, CS0114 // a parameter hides the property of the body that receives its value");
        foreach (var space in module.Values("using")) source.AppendLine($"using {space};");
        foreach (var row in Catalogue.Rows(module.Name))
        {
            if (row.Kind == "cmdlet" && IsDeclared(row)) WriteCmdlet(row);
            else if (row.Kind == "type") WriteType(row);
            else if (row.Kind == "enum") WriteEnum(row);
        }
        return source.ToString();
    }

    bool IsDeclared(CatalogueRow row) => !IsStrict || row.IsIn(strictRelease);

    CatalogueRow InThisLab(CatalogueRow row) => IsStrict ? row.InRelease(strictRelease) : row.Lenient();

    void WriteCmdlet(CatalogueRow row)
    {
        var cmdlet = InThisLab(row);
        var isRefused = cmdlet.State == "refused";
        var stem = cmdlet.Name.Replace("-", "");
        var windowsClass = IsStrict ? cmdlet.Option("class") : null; // it ends each FullyQualifiedErrorId
        var name = OpenNamespace(windowsClass ?? $"{module.Option("namespace")}.{stem}{module.Option("suffix")}");
        source.AppendLine($"[{string.Join(", ", CmdletAttributes(cmdlet))}]");
        source.AppendLine($"public sealed class {name} : {(isRefused ? "Refused" : stem)}Body {{");
        source.AppendLine($"protected override string DeclarationText => {Quote(CatalogueText.Format(row))};");
        source.AppendLine("protected override void Process() { CheckCall(); base.Process(); }");
        var parameters = cmdlet.Parameters.FindAll(IsDeclared).ConvertAll(InThisLab);
        var takesAnything = isRefused && (cmdlet.Has("unlisted") || cmdlet.Has("any-arguments"));
        if (takesAnything) parameters.AddRange(AnyArguments.FindAll(extra => !parameters.Exists(parameter => parameter.Name == extra.Name)));
        foreach (var parameter in parameters)
        {
            var type = parameter.Type == "switch" ? nameof(SwitchParameter) : parameter.Type;
            var receiver = Quote(parameter.Option("to") ?? parameter.Name);
            foreach (var use in parameter.Uses) source.AppendLine(ParameterAttribute(parameter, use, mayRequire: !takesAnything));
            foreach (var attribute in ValueAttributes(parameter)) source.AppendLine($"[{attribute}]");
            var accessors = isRefused ? "get; set;" : $"get => ReadArgument<{type}>({receiver}); set => PassArgument({receiver}, value);";
            source.AppendLine($"public {type} {parameter.Name} {{ {accessors} }}");
        }
        source.AppendLine("}}");
    }

    static IEnumerable<string> CmdletAttributes(CatalogueRow cmdlet)
    {
        List<string> arguments = [Quote(cmdlet.Name.Split('-'))];
        if (cmdlet.Option("default-set") is { } set) arguments.Add($"DefaultParameterSetName = {Quote(set)}");
        if (cmdlet.Has("whatif")) arguments.Add("SupportsShouldProcess = true");
        if (cmdlet.Has("confirms")) arguments.Add("ConfirmImpact = ConfirmImpact.High");
        yield return $"Cmdlet({string.Join(", ", arguments)})";
        if (cmdlet.Has("alias")) yield return $"Alias({Quote(cmdlet.Values("alias"))})";
        foreach (var type in cmdlet.Values("returns")) yield return $"OutputType(typeof({type}))";
        var synopsis = cmdlet.State == "refused" ? $"Not supported: {cmdlet.Text}" : cmdlet.Text;
        var description = cmdlet.Children.Find(child => child.Kind == "description")?.Text;
        var examples = cmdlet.Children.Where(child => child.Kind == "example").Select(child => child.Text);
        yield return $"Help({Quote(synopsis)}, Description = {Quote(description)}, Examples = [{Quote(examples)}])";
    }

    static string ParameterAttribute(CatalogueRow parameter, ParameterUse use, bool mayRequire)
    {
        List<string> arguments = [];
        if (use.Set != ParameterUse.AllSets) arguments.Add($"ParameterSetName = {Quote(use.Set)}");
        if (use.Position >= 0) arguments.Add($"Position = {use.Position}");
        if (use.IsRequired && mayRequire) arguments.Add("Mandatory = true");
        if (use.IsPiped) arguments.Add("ValueFromPipeline = true");
        if (use.IsPipedByName) arguments.Add("ValueFromPipelineByPropertyName = true");
        if (use.TakesRest) arguments.Add("ValueFromRemainingArguments = true");
        if (parameter.Has("hidden")) arguments.Add("DontShow = true");
        var help = parameter.State switch
        {
            "refused" => $"Not supported: {parameter.Text}",
            "ignored" => parameter.Text ?? "Has no effect.",
            "stored" when parameter.Has("harmless") => $"Not emulated: hvlab accepts only {parameter.Option("harmless")}.",
            "stored" => parameter.Text ?? "Is only stored.",
            _ => parameter.Text,
        };
        if (help != null) arguments.Add($"HelpMessage = {Quote(help)}");
        return $"[Parameter({string.Join(", ", arguments)})]";
    }

    static IEnumerable<string> ValueAttributes(CatalogueRow parameter)
    {
        if (parameter.Has("alias")) yield return $"Alias({Quote(parameter.Values("alias"))})";
        if (parameter.Has("wildcards")) yield return "SupportsWildcards";
        if (parameter.Has("notnull")) yield return "ValidateNotNull";
        if (parameter.Has("notempty")) yield return "ValidateNotNullOrEmpty";
        if (parameter.Has("allow-empty")) yield return "AllowEmptyCollection, AllowEmptyString";
        if (parameter.Has("values")) yield return $"ValidateSet({Quote(parameter.Values("values"))})";
        if (parameter.Has("range")) yield return $"ValidateRange({parameter.Option("range")})";
        if (parameter.Has("type-name")) yield return $"PSTypeName({Quote(parameter.Option("type-name"))})";
        if (parameter.Has("attribute")) yield return parameter.Option("attribute");
    }

    /// <summary>A property without a type is written in the module's C#.</summary>
    void WriteType(CatalogueRow type)
    {
        var properties = type.Children.FindAll(property => property.Type != null);
        if (properties.Count == 0 && type.State != "refused") return;
        var name = OpenNamespace(type.Name);
        source.AppendLine($"public partial {(type.Has("record") ? "record" : "class")} {name} {{");
        if (type.State == "refused") source.AppendLine($"{name}() {{ }}");
        foreach (var property in properties) WriteProperty(property);
        source.AppendLine("}}");
    }

    void WriteProperty(CatalogueRow row)
    {
        var property = InThisLab(row);
        var type = property.Type;
        var getter = $"DerivedProperty.Constant<{type}>({Quote(property.Option("value"))})";
        var assigned = NoticeUse(property, "value");
        if (property.Option("range") is { } range) assigned = $"DerivedProperty.InRange(this, {assigned}, {range})";
        var setter = $"DerivedProperty.Ignore(this, {assigned}, {getter})";
        if (!IsDeclared(property))
        {
            type = "object";
            getter = "(object)null";
            setter = $"throw {NoticeUse(property, "DerivedProperty.RefusedAssignment(this)")}";
        }
        else if (property.Option("from") is { } member)
        {
            getter = member;
            setter = $"{member} = {assigned}";
        }
        else if (property.Option("setting") is { } setting)
        {
            getter = $"DerivedProperty.Setting<{type}>(Row[{Quote(setting)}])";
            setter = $"Set({assigned}, {Quote(setting)})";
        }
        else if (property.State == "refused") getter = "Unmodelled.Read(this)";

        if (IsDeclared(property) && property.State == "default")
        {
            getter = $"DerivedProperty.Default(this, {getter})";
            if (!IsStrict) type = "object"; // released setters take any value
        }
        if (!IsStrict && property.State == "constant" && FirstReleaseWithOtherValue(row) is { } release)
            getter = $"DerivedProperty.DiffersFrom({Quote(release)}, this, {getter})";
        getter = NoticeUse(property, getter);

        // Outside a strict lab, lists and exports keep the properties that they were released with.
        var isHidden = !IsDeclared(property) || property.Has("hidden") || property.State == "refused" || (property.State == "default" && !IsStrict);
        var accessors = property.Has("settable") ? $"get => {getter}; set => {setter};" : $"get => {getter};";
        source.AppendLine($"{(isHidden ? Hidden : "")}public {type} {property.Name} {{ {accessors} }}");
    }

    /// <summary>The first release in which a constant differs from that of a lenient lab, or null.</summary>
    static string FirstReleaseWithOtherValue(CatalogueRow row) => row.Lenient().Option("value") != row.Option("value")
        ? row.Option("since") ?? "2008r2"
        : row.Children.Find(child => child.Kind == "release")?.Name;

    /// <summary>Wrap an expression of an accessor, so that it records a gap if the node's Windows lacks the property.</summary>
    string NoticeUse(CatalogueRow property, string expression)
    {
        if (IsStrict && IsDeclared(property)) return expression;
        if (property.Option("since") is { } release) return $"DerivedProperty.Since({Quote(release)}, this, {expression})";
        return IsStrict || property.Has("extension") ? $"DerivedProperty.NotOnWindows(this, {expression})" : expression;
    }

    void WriteEnum(CatalogueRow row)
    {
        var members = new CatalogueRow();
        foreach (var line in row.Children.Where(line => line.Kind == "values" || !IsStrict)) members = members.With(line.Options);
        var name = OpenNamespace(row.Name);
        source.AppendLine($"{(row.Has("flags") ? "[Flags] " : "")}public enum {name} : {row.Option("base") ?? "int"} {{");
        foreach (var (member, number) in members.Options) source.AppendLine($"{member} = {number},");
        source.AppendLine("}}");
    }

    /// <summary>Open the namespace of a type, and return the type's own name.</summary>
    string OpenNamespace(string type)
    {
        var dot = type.LastIndexOf('.');
        source.AppendLine($"namespace {type[..dot]} {{");
        return type[(dot + 1)..];
    }

    static string Quote(string text) => text == null ? "null" : $"@\"{text.Replace("\"", "\"\"")}\"";

    static string Quote(IEnumerable<string> texts) => string.Join(", ", texts.Select(Quote));
}
