using System.Text;

namespace Hvlab;

/// <summary>Decodes scripts: by a byte order mark, or else as UTF-8, or else in the code page of the emulated Windows.</summary>
static class TextFile
{
    public static Encoding CodePage => CodePagesEncodingProvider.Instance.GetEncoding(1252);

    /// <summary>The UTF-16 encoding that a byte order mark names, or null.</summary>
    public static Encoding Utf16(ReadOnlySpan<byte> start) => start switch
    {
        [0xFF, 0xFE, ..] => Encoding.Unicode,
        [0xFE, 0xFF, ..] => Encoding.BigEndianUnicode,
        _ => null,
    };

    public static string Decode(ReadOnlySpan<byte> bytes)
    {
        var isUtf8 = bytes is [0xEF, 0xBB, 0xBF, ..] || System.Text.Unicode.Utf8.IsValid(bytes);
        var encoding = Utf16(bytes) ?? (isUtf8 ? Encoding.UTF8 : CodePage);
        return encoding.GetString(bytes).TrimStart('\uFEFF');
    }
}
