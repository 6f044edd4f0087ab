using System.Globalization;
using System.Text.RegularExpressions;
using System.Xml;
using System.Xml.Linq;
using System.Xml.XPath;

namespace Hvlab.Events;

/// <summary>The queries of -FilterXPath and -FilterXml, which are evaluated on an event's XML.</summary>
static class EventQuery
{
    /// <summary>The names that a query may use. Any other would match nothing, where Windows might find events.</summary>
    static readonly string[] Known = ["Event", "System", "Provider", "Name", "EventID", "Level", "TimeCreated", "SystemTime", "EventRecordID", "Channel", "Computer"];

    public static Predicate<EventLogRecord> FromXml(XmlDocument list, string computer)
    {
        var queries = list.SelectNodes("/QueryList/Query").Cast<XmlElement>()
            .Select(query => (Select: AnyOf(query, "Select", computer), Suppress: AnyOf(query, "Suppress", computer))).ToList();
        if (queries.Count == 0) throw Invalid("expected <QueryList> with a <Query>");
        return record => queries.Exists(query => query.Select(record) && !query.Suppress(record));
    }

    static Predicate<EventLogRecord> AnyOf(XmlElement query, string clause, string computer)
    {
        var tests = query.SelectNodes(clause).Cast<XmlElement>().Select(one =>
            (Logs: GetWinEventCommand.Logs([(one.HasAttribute("Path") ? one : query).GetAttribute("Path")], computer), Holds: FromXPath(one.InnerText))).ToList();
        return record => tests.Exists(test => test.Logs.Contains(record.LogName) && test.Holds(record));
    }

    public static Predicate<EventLogRecord> FromXPath(string text)
    {
        // XPath 1.0 has no dates, so times are compared in milliseconds.
        var query = Regex.Replace(text, @"timediff\(\s*@SystemTime\s*\)", $"({Milliseconds(DateTimeOffset.Now)} - @SystemTime)");
        query = Regex.Replace(query, @"(?<=@SystemTime\s*[<>!=]+\s*)['""]([^'""]*)['""]", match =>
            DateTimeOffset.TryParse(match.Groups[1].Value, CultureInfo.InvariantCulture, DateTimeStyles.AssumeUniversal, out var time)
                ? Milliseconds(time) : throw Invalid($"{match.Value} is not a time"));
        var names = Regex.Matches(Regex.Replace(query, @"'[^']*'|""[^""]*""", ""), @"[A-Za-z]\w*").Select(match => match.Value);
        if (names.Except([.. Known, "and", "or"]).FirstOrDefault() is { } other)
            throw Unmodelled.Missing($"The event filter '{other}'", Invalid($"hvlab cannot filter by {other}: use {string.Join(", ", Known)}"));
        try
        {
            var compiled = XPathExpression.Compile($"boolean({query})");
            return record => (bool)new XDocument(record.Xml("", Milliseconds(record.TimeCreated))).CreateNavigator().Evaluate(compiled);
        }
        catch (XPathException)
        {
            throw Invalid($"'{text.Trim()}' is not valid XPath");
        }
    }

    static string Milliseconds(DateTimeOffset time) => time.ToUnixTimeMilliseconds().ToString(CultureInfo.InvariantCulture);

    static HvlabException Invalid(string problem) => new("invalid-filter", $"invalid event query: {problem}", ErrorCategory.InvalidArgument);
}
