using System.IO;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace Hvlab;

/// <summary>The client's side of TLS. Like protocol/io/tls.py, it trusts only HVLAB_CA_FILE if that is set.</summary>
static class Tls
{
    const string CaVariable = "HVLAB_CA_FILE";
    const int FileBytesMax = 4 << 20, AlertTimeoutMs = 1000;

    /// <summary>Performs the handshake. Throws an IOException that names the cause and the remedy.</summary>
    public static Stream Start(NetworkStream plain, string host)
    {
        string problem = null;
        var server = plain.Socket.RemoteEndPoint;
        var stream = new SslStream(plain);
        try
        {
            stream.AuthenticateAsClient(new SslClientAuthenticationOptions
            {
                TargetHost = host,
                CertificateChainPolicy = PrivateCaPolicy(),
                RemoteCertificateValidationCallback = (_, _, chain, errors) => (problem = Explain(errors, chain)) == null,
            });
            return stream;
        }
        catch (Exception error) when (error is AuthenticationException or HvlabException)
        {
            stream.Dispose();
            if (error is HvlabException) throw;
            if (problem != null) SendAlert(server);
            throw new IOException(problem ?? $"the TLS handshake failed ({error.GetBaseException().Message}): if it does not speak TLS, use an http:// URL");
        }
    }

    /// <summary>Lets the server log the refusal. On Linux, SslStream only closes the connection.</summary>
    static void SendAlert(EndPoint server)
    {
        byte[] badCertificate = [21, 3, 3, 0, 2, 2, 42];
        using var socket = new Socket(SocketType.Stream, ProtocolType.Tcp) { SendTimeout = AlertTimeoutMs };
        try
        {
            socket.Connect(server);
            socket.Send(badCertificate);
        }
        catch (SocketException) { }
    }

    static string Explain(SslPolicyErrors errors, X509Chain chain)
    {
        if (errors == SslPolicyErrors.None) return null;
        if (errors == SslPolicyErrors.RemoteCertificateNameMismatch)
            return "its certificate is for another name or address: use one that the certificate lists, or issue a new certificate";
        if (chain != null && chain.ChainStatus.Any(one => one.Status.HasFlag(X509ChainStatusFlags.NotTimeValid)))
            return "its certificate has expired or is not valid yet: check this machine's clock, or issue a new one";
        return $"its certificate is not trusted: set {CaVariable} to the certificate of the CA that signed it";
    }

    /// <summary>The policy for the CAs in HVLAB_CA_FILE, or null for the system's.</summary>
    static X509ChainPolicy PrivateCaPolicy()
    {
        if (Environment.GetEnvironmentVariable(CaVariable)?.Trim() is not { Length: > 0 } path) return null;
        if (path.StartsWith("~/", StringComparison.Ordinal)) path = Environment.GetEnvironmentVariable("HOME") + path[1..];
        var policy = new X509ChainPolicy
        {
            TrustMode = X509ChainTrustMode.CustomRootTrust,
            RevocationMode = X509RevocationMode.NoCheck,
            DisableCertificateDownloads = true,
        };
        try
        {
            using var file = File.OpenRead(path);
            var content = new byte[Math.Min(file.Length, FileBytesMax)];
            file.ReadExactly(content);
            if (content is [0x30, 0x82, ..]) policy.CustomTrustStore.Add(X509Certificate2.CreateFromPem(new string(PemEncoding.Write("CERTIFICATE", content))));
            else policy.CustomTrustStore.ImportFromPem(new StreamReader(new MemoryStream(content)).ReadToEnd().Replace("\0", ""));
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException or CryptographicException or NotSupportedException)
        {
            throw Unusable($"cannot read the CA file {path}: {error.Message}");
        }
        return policy.CustomTrustStore.Count > 0 ? policy
            : throw Unusable($"the CA file {path} holds no certificate: expected a block that starts with -----BEGIN CERTIFICATE-----");
    }

    static HvlabException Unusable(string problem) =>
        new("usage-error", $"{CaVariable}: {problem}", ErrorCategory.InvalidArgument) { ExitCode = HvlabException.ExitUsage };
}
