using System.Diagnostics;
using System.IO;
using System.Text;
using System.Text.RegularExpressions;
using Hvlab.Windows;

namespace Ansible.Process;

/// <summary>Starts the node's programs for win_shell and win_command.</summary>
public static class ProcessUtil
{
    const int FileNotFound = 2;

    static string Programs => Path.Combine(Path.GetDirectoryName(typeof(ProcessUtil).Assembly.Location), "bin");

    /// <summary>Split a line by the rules of CommandLineToArgvW.</summary>
    public static string[] ParseCommandLine(string line) => [.. Regex.Matches(line, @"(?:""(?:\\.|[^""])*""?|\\[\\""]|[^\s""])+").Select(word =>
        Regex.Replace(word.Value, @"(\\*)""", quote => new string('\\', quote.Groups[1].Length / 2) + (quote.Groups[1].Length % 2 == 1 ? "\"" : "")))];

    public static string[] CommandLineToArgv(string line) => ParseCommandLine(line);

    public static string SearchPath(string name)
    {
        var path = Path.Combine(Programs, name.Split('\\', '/')[^1].ToLowerInvariant());
        return File.Exists(path) ? path : throw new System.ComponentModel.Win32Exception(FileNotFound,
            $"Could not find file '{name}': this node has few of Windows' programs; use PowerShell instead");
    }

    /// <param name="input">Text or bytes.</param>
    /// <param name="waitChildren">Ignored: it always waits until the output ends.</param>
    public static Result CreateProcess(string application, string line, string directory, System.Collections.IDictionary environment,
        object input, string outputEncoding, bool waitChildren = false)
    {
        var program = SearchPath(application);
        var arguments = Regex.Replace(line, @"^\s*(""[^""]*""|\S+)", "");
        var encoding = string.IsNullOrEmpty(outputEncoding) ? new UTF8Encoding(false) : Encoding.GetEncoding(outputEncoding);
        var start = new ProcessStartInfo(SearchPath("cmd.exe"), ["--process", Path.GetFileName(program) + arguments])
        {
            RedirectStandardInput = true, RedirectStandardOutput = true, RedirectStandardError = true,
            StandardOutputEncoding = encoding, StandardErrorEncoding = encoding,
            WorkingDirectory = SystemDrive.ToReal(directory ?? ""),
        };
        foreach (var name in environment?.Keys ?? Array.Empty<string>()) start.Environment[$"{name}"] = $"{environment[name]}";
        using var process = System.Diagnostics.Process.Start(start);
        var (output, errors) = (process.StandardOutput.ReadToEndAsync(), process.StandardError.ReadToEndAsync());
        try
        {
            using var pipe = process.StandardInput.BaseStream;
            pipe.Write(input as byte[] ?? Encoding.UTF8.GetBytes($"{input}"));
        }
        catch (IOException) { } // it has no use for more input
        process.WaitForExit();
        // cmd.exe may print a file. The others print lines, which on Windows end in CR LF.
        string Text(string text) => program.EndsWith("/cmd.exe") ? text : Regex.Replace(text, "\r?\n", "\r\n");
        return new(Text(output.Result), Text(errors.Result), (uint)process.ExitCode);
    }

    public sealed record Result(string StandardOut, string StandardError, uint ExitCode);
}
