namespace Hvlab.Windows;

/// <summary>The interactive prompt, which names the session's cluster.</summary>
public static class Prompt
{
    public static void Install(EngineIntrinsics engine) =>
        engine.InvokeCommand.InvokeScript("function global:prompt { [Hvlab.Windows.Prompt]::Text() }");

    public static string Text()
    {
        try
        {
            var names = Api.Lab.ListOnce($"/clusters").Select(row => row.Str("name")).ToList();
            var chosen = Api.Session.Cluster;
            return $"PS {names.Find(name => chosen == "" || Names.Same(name, chosen))}> ";
        }
        catch (HvlabException)
        {
            return "PS > ";
        }
    }
}
