#nullable enable
using System.Diagnostics;
using System.IO;
using System.Net;
using System.Net.Http;
using System.Net.Sockets;
using System.Threading;

namespace Hvlab.Rehearsal;

/// <summary>Records this process's web requests, and answers each with an empty "200 OK".</summary>
/// <remarks>
/// The cmdlets, WebClient, WebRequest and HttpClient all announce a request to .NET's diagnostic listeners before
/// they connect. There its address is changed to a socket of this process, so scripts get real response objects.
/// That socket is also the default proxy, so nothing is sent even if a later .NET stops announcing requests.
/// </remarks>
sealed class WebRecorder : IObserver<DiagnosticListener>, IObserver<KeyValuePair<string, object?>>, IWebProxy
{
    const string Listener = "HttpHandlerDiagnosticListener", RequestEvent = "System.Net.Http.Request";

    static readonly Lazy<Uri> address = new(Listen);
    static readonly HashSet<string> overridden = [];

    public ICredentials? Credentials { get; set; }

    public static void Install()
    {
        var recorder = new WebRecorder();
        HttpClient.DefaultProxy = recorder;
        DiagnosticListener.AllListeners.Subscribe(recorder);
    }

    /// <summary>Keep a cmdlet from connecting to the proxy that a script names.</summary>
    public static void OverrideProxy(CmdletInfo cmdlet)
    {
        lock (overridden)
        {
            if (overridden.Add(cmdlet.Name)) Internals.TransformArguments(cmdlet, ["Proxy"], new ToOwnSocket());
        }
    }

    public Uri GetProxy(Uri destination) => address.Value;

    public bool IsBypassed(Uri host) => IsLabApi(host);

    public void OnNext(DiagnosticListener listener)
    {
        if (listener.Name == Listener) listener.Subscribe(this, name => name == RequestEvent);
    }

    public void OnNext(KeyValuePair<string, object?> announced)
    {
        if (announced is not { Key: RequestEvent, Value: { } payload }) return;
        var request = payload.GetType().GetProperty("Request")?.GetValue(payload) as HttpRequestMessage;
        if (request?.RequestUri is not { } target || IsLabApi(target)) return;
        request.RequestUri = address.Value;
        request.Version = HttpVersion.Version11;
        if (request.Content != null) request.Content = new ByteArrayContent([]);
        request.Headers.Clear();
        // The rest of the address is left out of the report, because that of a webhook is its secret.
        Offline.Record($"{request.Method} {target.Scheme}://{target.Authority}");
    }

    public void OnCompleted() { }

    public void OnError(Exception error) { }

    static bool IsLabApi(Uri target) => (Environment.GetEnvironmentVariable("HVLAB_API") ?? "").Split(',')
        .Any(api => Uri.TryCreate(api, UriKind.Absolute, out var own) && own.Authority == target.Authority);

    static Uri Listen()
    {
        var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        new Thread(() => Serve(listener)) { IsBackground = true }.Start();
        return new($"http://{listener.LocalEndpoint}/");
    }

    static void Serve(TcpListener listener)
    {
        while (true) ThreadPool.QueueUserWorkItem(Answer, listener.AcceptTcpClient(), preferLocal: false);
    }

    static void Answer(TcpClient client)
    {
        try
        {
            using var reader = new StreamReader(client.GetStream());
            while (!string.IsNullOrEmpty(reader.ReadLine())) { }
            reader.BaseStream.Write("HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"u8);
        }
        catch (IOException)
        {
            // The script has given up the request.
        }
    }

    sealed class ToOwnSocket : ArgumentTransformationAttribute
    {
        public override object Transform(EngineIntrinsics engineIntrinsics, object inputData) => address.Value;
    }
}
