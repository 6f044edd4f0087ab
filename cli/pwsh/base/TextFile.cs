using System.Buffers;
using System.Text;

namespace Hvlab;

/// <summary>Decodes text as protocol/io/text_file.py does: UTF-8, UTF-16 with or without a byte order mark, or Windows-1252.</summary>
static class TextFile
{
    /// <summary>The UTF-16 encoding of text that begins with these bytes, or null.</summary>
    public static Encoding Utf16(ReadOnlySpan<byte> start) => start switch
    {
        [0xFF, 0xFE, ..] or [not 0, 0, ..] => Encoding.Unicode,
        [0xFE, 0xFF, ..] or [0, _, ..] => Encoding.BigEndianUnicode,
        _ => null,
    };

    public static string Decode(ReadOnlySpan<byte> bytes) => (Utf16(bytes)?.GetString(bytes) ?? DecodeBytes(bytes)).TrimStart('\uFEFF');

    /// <summary>Decode UTF-8, and each byte that is not valid there as Windows-1252.</summary>
    public static string DecodeBytes(ReadOnlySpan<byte> bytes)
    {
        if (System.Text.Unicode.Utf8.IsValid(bytes)) return Encoding.UTF8.GetString(bytes);
        var windows = CodePagesEncodingProvider.Instance.GetEncoding(1252);
        var text = new StringBuilder();
        while (!bytes.IsEmpty)
        {
            var valid = Rune.DecodeFromUtf8(bytes, out var letter, out var length) == OperationStatus.Done;
            text.Append(valid ? letter.ToString() : windows.GetString(bytes[..length]));
            bytes = bytes[length..];
        }
        return text.ToString();
    }
}
