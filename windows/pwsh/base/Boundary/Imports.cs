using System.Runtime.InteropServices;

namespace Hvlab.Windows;

/// <summary>Replaces functions of libc for all managed code, in the import tables of the libraries through which .NET and PowerShell call it.</summary>
/// <remarks>
/// An import table is data in a documented format, the same on x64 and arm64. A detour of a managed method would miss the callers that
/// inlined it, and the JIT would undo it. Never replace a function that runs in a signal handler, or between fork and exec, as chdir does.
/// </remarks>
public static class Imports
{
    /// <summary>Any function with up to four arguments that are integers or pointers. Those that it does not have are arbitrary.</summary>
    [UnmanagedFunctionPointer(CallingConvention.Cdecl, SetLastError = true)]
    public delegate nint Function(nint a, nint b, nint c, nint d);

    /// <summary>Return the result, and leave errno in Marshal.SetLastPInvokeError, as calling `real` does. An exception ends the process.</summary>
    public delegate nint Replacement(Function real, nint[] arguments);

    const int PltRelocationsSize = 2, StringTable = 5, SymbolTable = 6, PltRelocations = 23, EntryBytes = 24, ReadWrite = 3;

    /// <summary>The addresses of the entries for each function. "open64" is listed as "open".</summary>
    static readonly Dictionary<string, List<nint>> slots = [];
    static readonly List<Function> keptAlive = [];

    /// <summary>Read the tables. Throws if this is no 64-bit process with .NET's usual libraries.</summary>
    internal static void Load()
    {
        if (!Environment.Is64BitProcess) throw new PlatformNotSupportedException("this is a 32-bit process");
        Read(NativeLibrary.Load("libSystem.Native", typeof(object).Assembly, null));
        Read(NativeLibrary.Load("libpsl-native", typeof(PSObject).Assembly, null));
    }

    public static bool Has(string name) => slots.ContainsKey(name);

    /// <summary>Does nothing if the function is not imported.</summary>
    public static void Replace(string name, Replacement replacement)
    {
        if (!slots.TryGetValue(name, out var entries)) return;
        // The first entry is libSystem.Native's, which is bound when the library is loaded.
        var address = Marshal.ReadIntPtr(entries[0]);
        var real = keptAlive.Find(one => Marshal.GetFunctionPointerForDelegate(one) == address) ?? Marshal.GetDelegateForFunctionPointer<Function>(address);
        Function ours = (a, b, c, d) =>
        {
            var result = replacement(real, [a, b, c, d]);
            Marshal.SetLastSystemError(Marshal.GetLastPInvokeError());
            return result;
        };
        keptAlive.Add(ours);
        foreach (var entry in entries)
        {
            if (mprotect(entry & -Environment.SystemPageSize, Environment.SystemPageSize, ReadWrite) != 0)
                throw new InvalidOperationException($"the import table of {name} cannot be made writable");
            Marshal.WriteIntPtr(entry, Marshal.GetFunctionPointerForDelegate(ours));
        }
    }

    /// <param name="library">A handle of dlopen, which points to a struct link_map.</param>
    static void Read(nint library)
    {
        var origin = Marshal.ReadIntPtr(library);
        var dynamic = new nint[PltRelocations + 1];
        for (var entry = Marshal.ReadIntPtr(library, 16); Marshal.ReadInt64(entry) is var tag and not 0; entry += 16)
            if (tag is > 0 and <= PltRelocations) dynamic[tag] = Marshal.ReadIntPtr(entry, 8);
        for (var offset = 0; offset < dynamic[PltRelocationsSize]; offset += EntryBytes)
        {
            var relocation = Table(PltRelocations) + offset;
            var symbol = Table(SymbolTable) + (nint)(Marshal.ReadInt64(relocation, 8) >> 32) * EntryBytes;
            var name = Marshal.PtrToStringUTF8(Table(StringTable) + Marshal.ReadInt32(symbol)).Replace("64", "");
            if (!slots.TryGetValue(name, out var entries)) slots[name] = entries = [];
            entries.Add(origin + Marshal.ReadIntPtr(relocation));
        }

        nint Table(int tag) => dynamic[tag] < origin ? origin + dynamic[tag] : dynamic[tag]; // glibc relocates these, musl does not
    }

    [DllImport("libc")]
    static extern int mprotect(nint address, nint length, int protection);
}
