using System.Collections;
using System.Collections.Concurrent;
using System.Management.Automation.Language;
using System.Management.Automation.Provider;
using System.Management.Automation.Runspaces;
using System.Reflection;
using System.Reflection.Emit;
using CmdletTable = System.Collections.Generic.Dictionary<string, System.Tuple<
    System.Management.Automation.Runspaces.SessionStateCmdletEntry,
    System.Collections.Generic.List<System.Management.Automation.Runspaces.SessionStateAliasEntry>>>;

namespace Hvlab;

/// <summary>Every use of PowerShell's and .NET's non-public members. A member that is missing throws MissingMemberException.</summary>
static class Internals
{
    const BindingFlags Any = BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.Instance | BindingFlags.Static;

    static readonly Type SnapInHelpers = typeof(PSObject).Assembly.GetType("System.Management.Automation.Runspaces.PSSnapInHelpers", throwOnError: true);

    /// <summary>The process-wide list of an assembly's cmdlets and aliases. Every runspace and import copies from it.</summary>
    public static CmdletTable CachedCmdlets(Assembly assembly)
    {
        var cache = (Lazy<ConcurrentDictionary<Assembly, CmdletTable>>)Field(SnapInHelpers, "s_cmdletCache").GetValue(null);
        if (!cache.Value.ContainsKey(assembly))
            Method(SnapInHelpers, "AnalyzePSSnapInAssembly").Invoke(null, [assembly, assembly.Location, null, null, null, null, null, null]);
        return cache.Value[assembly];
    }

    /// <summary>The same for its providers. Call CachedCmdlets first.</summary>
    public static Dictionary<string, SessionStateProviderEntry> CachedProviders(Assembly assembly) =>
        ((Lazy<ConcurrentDictionary<Assembly, Dictionary<string, SessionStateProviderEntry>>>)Field(SnapInHelpers, "s_providerCache").GetValue(null)).Value[assembly];

    /// <summary>Remove the running runspace's format views with this name, until its formats are next loaded.</summary>
    public static void RemoveView(string name)
    {
        var database = Get(Get(Get(Runspace.DefaultRunspace, "ExecutionContext"), "FormatDBManager"), "Database");
        if (database == null) return;
        var section = Field(database.GetType(), "viewDefinitionsSection").GetValue(database);
        var views = (IList)Field(section.GetType(), "viewDefinitionList").GetValue(section);
        var nameOfView = Field(views.GetType().GenericTypeArguments[0], "name");
        foreach (var view in views.Cast<object>().Where(view => name.Equals(nameOfView.GetValue(view))).ToList()) views.Remove(view);
    }

    /// <summary>Add a provider, with its drives, to a runspace that is open.</summary>
    public static void AddProvider(SessionState session, SessionStateProviderEntry provider)
    {
        var state = Property(typeof(SessionState), "Internal").GetValue(session);
        var context = Property(state.GetType(), "ExecutionContext").GetValue(state);
        state = Property(context.GetType(), "TopLevelSessionState").GetValue(context);
        state.GetType().GetMethod("AddSessionStateEntry", Any, [provider.GetType()]).Invoke(state, [provider]);
    }

    /// <summary>Transform the arguments of those of these parameters that a cmdlet has, in every later call.</summary>
    public static void TransformArguments(CmdletInfo cmdlet, string[] names, ArgumentTransformationAttribute transformation)
    {
        var parameters = (IDictionary)Get(Get(Get(cmdlet, "CommandMetadata"), "StaticCommandParameterMetadata"), "BindableParameters");
        foreach (var name in names)
        {
            if (!parameters.Contains(name)) continue;
            var parameter = Get(parameters[name], "Parameter");
            var field = Field(parameter.GetType(), "<ArgumentTransformationAttributes>k__BackingField");
            ArgumentTransformationAttribute[] transformations = [transformation, .. (ArgumentTransformationAttribute[])field.GetValue(parameter) ?? []];
            field.SetValue(parameter, transformations);
        }
    }

    /// <summary>Assign to a public property whose setter is not public.</summary>
    public static void SetProperty<T>(T owner, string name, object value) => Property(typeof(T), name).SetValue(owner, value);

    /// <summary>Make a drive that need not be in the session's list that of the current location.</summary>
    public static void SetCurrentDrive(SessionState session, PSDriveInfo drive)
    {
        var state = Get(session, "Internal");
        Property(state.GetType(), "CurrentDrive").SetValue(state, drive);
    }

    public static void SetParameterSet(Cmdlet cmdlet, string name) => Method(typeof(Cmdlet), "SetParameterSetName").Invoke(cmdlet, [name]);

    /// <summary>Add a session to those that Get-PSSession lists.</summary>
    public static void Register(PSCmdlet cmdlet, PSSession session) =>
        ((RunspaceRepository)Property(typeof(PSCmdlet), "RunspaceRepository").GetValue(cmdlet)).Add(session);

    /// <summary>The jobs that Get-Job lists.</summary>
    public static List<Job> JobsOf(Runspace runspace) => ((JobRepository)Get(runspace, "JobRepository")).Jobs;

    /// <summary>Leave a member out when members are enumerated.</summary>
    public static void Hide(PSMemberInfo member) => Property(typeof(PSMemberInfo), "IsHidden").SetValue(member, true);

    /// <summary>Let a type name in scripts mean another type, even if an assembly has one of that name.</summary>
    public static void RedirectType(string name, Type type)
    {
        var accelerators = typeof(PSObject).Assembly.GetType("System.Management.Automation.TypeAccelerators", throwOnError: true);
        ((IDictionary<string, Type>)Field(accelerators, "builtinTypeAccelerators").GetValue(null))[name] = type;
    }

    /// <summary>The effect of -ErrorAction Stop.</summary>
    public static void StopOnError(Cmdlet cmdlet) =>
        Property(cmdlet.CommandRuntime.GetType(), "ErrorAction").SetValue(cmdlet.CommandRuntime, ActionPreference.Stop);

    /// <summary>Have the host close the session when the user leaves it.</summary>
    public static void CloseOnExit(PSSession session) => Property(session.Runspace.GetType(), "ShouldCloseOnPop").SetValue(session.Runspace, true);

    /// <summary>Give a script file its text, instead of letting PowerShell decode the file.</summary>
    public static void SetText(ExternalScriptInfo script, string text)
    {
        Field(typeof(ExternalScriptInfo), "_scriptContents").SetValue(script, text);
        Field(typeof(ExternalScriptInfo), "_originalEncoding").SetValue(script, System.Text.Encoding.UTF8);
    }

    /// <summary>A script file of any name that is about to be the whole program, so that its `exit` reaches the host.</summary>
    public static ExternalScriptInfo MainScript(Runspace runspace, string path, string text)
    {
        var context = Property(typeof(Runspace), "ExecutionContext").GetValue(runspace);
        var script = (ExternalScriptInfo)Activator.CreateInstance(typeof(ExternalScriptInfo), Any, null, [System.IO.Path.GetFileName(path), path, context], null);
        SetText(script, text);
        Property(context.GetType(), "ScriptCommandProcessorShouldRethrowExit").SetValue(context, true);
        return script;
    }

    /// <summary>Whether a module is being imported because one of its commands was called.</summary>
    public static bool IsAutoLoading(EngineIntrinsics engine)
    {
        var context = Field(typeof(EngineIntrinsics), "_context").GetValue(engine);
        var discovery = Property(context.GetType(), "CommandDiscovery").GetValue(context);
        return ((IEnumerable)Field(discovery.GetType(), "_activeModuleSearch").GetValue(discovery)).GetEnumerator().MoveNext();
    }

    /// <summary>Call `action` when the runspace that is being set up has opened, or now if it is open.</summary>
    public static void WhenOpen(SessionState session, Action<Runspace> action)
    {
        var context = Get(Get(session, "Internal"), "ExecutionContext");
        if (Get(context, "CurrentRunspace") is Runspace open) action(open);
        else foreach (var runspace in (IEnumerable<Runspace>)Property(typeof(Runspace), "RunspaceList").GetValue(null))
        {
            if (runspace.RunspaceIsRemote || runspace.RunspaceStateInfo.State != RunspaceState.Opening) continue;
            runspace.StateChanged += (_, change) =>
            {
                if (change.RunspaceStateInfo.State == RunspaceState.Opened && Get(context, "CurrentRunspace") == runspace) action(runspace);
            };
        }
    }

    /// <summary>The effect of Update-TypeData -Force, without loading its module.</summary>
    public static void AddTypes(Runspace runspace, IEnumerable<TypeData> types)
    {
        var context = Get(runspace, "ExecutionContext");
        foreach (var type in types)
        {
            Property(typeof(TypeData), "IsOverride").SetValue(type, true);
            ((TypeTable)Get(context, "TypeTable")).AddType(type);
            ((InitialSessionState)Get(context, "InitialSessionState")).Types.Add(new SessionStateTypeEntry(type, isRemove: false)); // for a reload
        }
    }

    /// <summary>Pass each object that a cmdlet writes during `action` through `map`.</summary>
    public static void MapOutput(Cmdlet cmdlet, Action action, Func<PSObject, object> map) =>
        RedirectOutput(cmdlet, action, (item, write) => write(item == null ? null : map(item)));

    public static void DiscardOutput(Cmdlet cmdlet, Action action) => RedirectOutput(cmdlet, action, (_, _) => { });

    public static void RedirectOutput(Cmdlet cmdlet, Action action, Action<PSObject, Action<object>> forward)
    {
        var pipe = Property(cmdlet.CommandRuntime.GetType(), "OutputPipe");
        var real = pipe.GetValue(cmdlet.CommandRuntime);
        var write = Method(pipe.PropertyType, "Add").CreateDelegate<Action<object>>(real);
        var sink = new Sink(item => forward(item, write));
        pipe.SetValue(cmdlet.CommandRuntime, Activator.CreateInstance(pipe.PropertyType, Any, null, [sink], null));
        try { action(); }
        finally { pipe.SetValue(cmdlet.CommandRuntime, real); }
    }

    sealed class Sink(Action<PSObject> take) : System.Collections.ObjectModel.Collection<PSObject>
    {
        protected override void InsertItem(int index, PSObject item) => take(item);
    }

    /// <summary>Set what ToString returns.</summary>
    public static void SetText(System.IO.FileSystemInfo file, string text)
    {
        _ = file.Name; // it is derived from the same field, once
        Field(typeof(System.IO.FileSystemInfo), "OriginalPath").SetValue(file, text);
    }

    /// <summary>Let scripts find other static members in a type. The functions are asked when a script first uses the type.</summary>
    public static void ReplaceStaticMembers(Func<Type, IEnumerable<IGrouping<string, MethodBase>>> methods, Func<Type, IEnumerable<PropertyInfo>> properties)
    {
        var adapter = typeof(PSObject).Assembly.GetType("System.Management.Automation.DotNetAdapter", throwOnError: true);
        Watch("Method", (type, set) => { foreach (var group in methods(type)) set(group.Key, group.ToArray()); });
        Watch("Property", (type, set) => { foreach (var property in properties(type)) set(property.Name, property); });

        void Watch(string kind, Action<Type, Action<string, object>> replace)
        {
            var (cache, fill) = (Field(adapter, $"s_static{kind}CacheTable").GetValue(null), Method(adapter, $"GetStatic{kind}ReflectionTable"));
            var entryType = adapter.GetNestedType($"{kind}CacheEntry", Any) ?? throw new MissingMemberException(adapter.Name, $"{kind}CacheEntry");
            fill.Invoke(null, [typeof(object)]); // an empty dictionary does not ask its comparer
            Field(cache.GetType(), "_comparer").SetValue(cache, new FirstUse(type => replace(type, (name, member) =>
            {
                var (table, entry) = (fill.Invoke(null, [type]), Activator.CreateInstance(entryType, Any, null, [member], null));
                var entries = (IList)Field(table.GetType(), "memberCollection").GetValue(table);
                if (Property(table.GetType(), "Item").GetValue(table, [name]) is { } old) entries[entries.IndexOf(old)] = entry;
                else Method(table.GetType(), "Add").Invoke(table, [name, entry]);
            })));
        }
    }

    /// <summary>Make scripts look up the methods again that they have called already.</summary>
    public static void ForgetBoundMethods() =>
        Method(typeof(PSObject).Assembly.GetType("System.Management.Automation.Language.PSInvokeMemberBinder", throwOnError: true), "InvalidateCache").Invoke(null, null);

    /// <summary>A dictionary's comparer that reports each key before it is first looked up.</summary>
    sealed class FirstUse(Action<Type> report) : IEqualityComparer<Type>
    {
        readonly HashSet<Type> seen = [];

        public bool Equals(Type left, Type right) => left == right;

        public int GetHashCode(Type type)
        {
            if (seen.Add(type)) report(type);
            return type.GetHashCode();
        }
    }

    /// <summary>Call a protected method of another provider, as a part of the call that `caller` is serving.</summary>
    public static object CallProvider(CmdletProvider provider, CmdletProvider caller, string method, object[] arguments)
    {
        Method(typeof(CmdletProvider), "SetProviderInformation").Invoke(provider, [Get(caller, "ProviderInfo")]);
        var context = Property(typeof(CmdletProvider), "Context");
        context.SetValue(provider, context.GetValue(caller));
        var target = Array.Find(provider.GetType().GetMethods(Any), one => one.Name == method && one.IsVirtual && one.GetParameters().Length == arguments.Length);
        return target.Invoke(provider, BindingFlags.DoNotWrapExceptions, null, arguments, null);
    }

    public static void SetImplementation(ProviderInfo provider, Type type) => Field(typeof(ProviderInfo), "<ImplementingType>k__BackingField").SetValue(provider, type);

    /// <summary>Assign to a variable, even if it is a constant.</summary>
    public static void SetValue(PSVariable variable, object value) => Field(typeof(PSVariable), "_value").SetValue(variable, value);

    public static void StopCurrentCmdletOnError()
    {
        if (RunningCommand() is Cmdlet cmdlet) StopOnError(cmdlet);
    }

    /// <summary>The cmdlet or script that this thread is running, or null.</summary>
    public static object RunningCommand() => Running("CurrentCommandProcessor") is { } processor ? Get(processor, "Command") : null;

    /// <summary>The pipeline that this thread's runspace is running, or null.</summary>
    public static object RunningPipeline() => Runspace.DefaultRunspace is { } runspace
        ? typeof(Runspace).GetMethod("GetCurrentlyRunningPipeline", BindingFlags.Instance | BindingFlags.NonPublic).Invoke(runspace, null)
        : null;

    /// <summary>The module whose script this thread is running, or null.</summary>
    public static PSModuleInfo RunningModule() => Running("EngineSessionState") is { } session ? (PSModuleInfo)Get(session, "Module") : null;

    public static SessionState RunningSession() => (SessionState)Running("SessionState");

    public static Ast ScriptOf(CallStackFrame frame) =>
        Get(frame, "FunctionContext") is { } context ? ((ScriptBlock)Field(context.GetType(), "_scriptBlock").GetValue(context))?.Ast : null;

    public static IScriptExtent PositionOf(InvocationInfo invocation) => (IScriptExtent)Get(invocation, "ScriptPosition");

    public delegate bool MemberFinder(object target, string name, out PSMemberInfo member);

    /// <summary>Let scripts that are compiled from now on look for instance members with a static method of ours. Returns PowerShell's.</summary>
    public static MemberFinder ReplaceInstanceMemberFinder(MemberFinder ours)
    {
        var field = Field(EngineType("Language.CachedReflectionInfo"), "PSGetMemberBinder_TryGetInstanceMember");
        var original = ((MethodInfo)field.GetValue(null)).CreateDelegate<MemberFinder>();
        // Reflection refuses to write a static readonly field.
        var setter = new DynamicMethod("Set", null, [typeof(MethodInfo)], field.DeclaringType, skipVisibility: true);
        var code = setter.GetILGenerator();
        code.Emit(OpCodes.Ldarg_0);
        code.Emit(OpCodes.Stsfld, field);
        code.Emit(OpCodes.Ret);
        setter.CreateDelegate<Action<MethodInfo>>()(ours.Method);
        return original;
    }

    /// <summary>Make scripts look for an instance member of this name, as they do once Add-Member has added one to any object.</summary>
    public static void ExpectInstanceMember(string name) => Method(EngineType("Language.PSGetMemberBinder"), "SetHasInstanceMember").Invoke(null, [name]);

    /// <summary>Call `report` when PSObject.Members has no member of a name.</summary>
    public static void WhenMemberIsNotFound(Action<PSObject, string> report)
    {
        var lastSource = ((IList)Field(typeof(PSObject), "s_memberCollection").GetValue(null))[^1];
        var field = Field(lastSource.GetType(), "<GetMember>k__BackingField");
        var original = ((Delegate)field.GetValue(lastSource)).Method.CreateDelegate<Func<PSObject, string, PSMemberInfo>>();
        var ours = (PSObject target, string name) =>
        {
            var member = original(target, name);
            if (member == null) report(target, name);
            return member;
        };
        field.SetValue(lastSource, Delegate.CreateDelegate(field.FieldType, ours.Target, ours.Method));
    }

    static Type EngineType(string name) => typeof(PSObject).Assembly.GetType($"System.Management.Automation.{name}", throwOnError: true);

    static object Running(string property) =>
        Runspace.DefaultRunspace is { RunspaceIsRemote: false } runspace ? Get(Get(runspace, "ExecutionContext"), property) : null;

    public static void SetMessage(Exception error, string message)
    {
        for (var type = error.GetType(); type != null; type = type.BaseType) type.GetField("_message", Any | BindingFlags.DeclaredOnly)?.SetValue(error, message);
    }

    static object Get(object owner, string property) => Property(owner.GetType(), property).GetValue(owner);
    static FieldInfo Field(Type type, string name) => type.GetField(name, Any) ?? throw new MissingMemberException(type.Name, name);
    static PropertyInfo Property(Type type, string name) => type.GetProperty(name, Any) ?? throw new MissingMemberException(type.Name, name);
    static MethodInfo Method(Type type, string name) => type.GetMethod(name, Any) ?? throw new MissingMemberException(type.Name, name);
}
