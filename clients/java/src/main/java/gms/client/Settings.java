package gms.client;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.net.DatagramSocket;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.time.Duration;
import java.util.List;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;

/** The settings of a {@link Client}, which start from the environment. */
public final class Settings {
    boolean wantsProof = true;
    long grace;
    private String at = variable("GMS_AT");
    private String secret;
    private String caFile = variable("GMS_HTTP_CA");
    private SSLContext tls;
    private long timeout = 2000;

    /** Makes the default settings. */
    public Settings() {}

    /** Lists members as unix:PATH, HOST:PORT or https://HOST:PORT. The default is GMS_AT, or port 7780 on loopback. */
    public Settings at(String... addresses) {
        at = String.join(",", addresses);
        return this;
    }

    /** Sets the members' HTTP password. The default is read from the file in GMS_HTTP_SECRET. */
    public Settings secret(String secret) {
        this.secret = secret.strip();
        return this;
    }

    /** Names the file with the CA's certificate. The default is GMS_HTTP_CA, or else the JVM's CAs. */
    public Settings caFile(Path file) {
        caFile = file.toString();
        return this;
    }

    /** Sets a context to use instead of the CA's file. */
    public Settings tls(SSLContext context) {
        tls = context;
        return this;
    }

    /** Sets whether turns pass on at once when this process dies. Turn it off if child processes do the work. */
    public Settings proof(boolean isOn) {
        wantsProof = isOn;
        return this;
    }

    /** Sets how long to wait for an answer before trying the next member. The default is 2 s. */
    public Settings timeout(Duration limit) {
        if (limit.isZero()) {
            throw new IllegalArgumentException("the timeout must not be zero");
        }
        timeout = Clock.millis(limit, "the timeout");
        return this;
    }

    /**
     * Lets work finish its step after a handover or {@link Client#close}. The turn stops being active at once,
     * but is cancelled only after this time. Closing the client then also waits for the holders of locks.
     * A lost turn has no grace period. The default is 0.
     */
    public Settings grace(Duration period) {
        grace = Clock.millis(period, "the grace period");
        return this;
    }

    List<Endpoint> endpoints() {
        List<String> addresses = Text.addresses(at == null ? defaultAddress() : at);
        if (addresses.isEmpty()) {
            throw new IllegalArgumentException("the list of addresses is empty");
        }
        // A client of the socket alone need not be able to read these files.
        String password = secret != null || addresses.stream().allMatch(a -> a.startsWith("unix:")) ? secret : readSecret();
        if (password != null && (password.isEmpty() || !Text.escape(password).equals(password))) {
            throw new IllegalArgumentException("the secret must be one line of text");
        }
        SSLContext context = tls == null && addresses.stream().anyMatch(a -> a.startsWith("https:")) ? readCa() : tls;
        var endpoints = addresses.stream().map(address -> new Endpoint(address, password, context, timeout)).toList();
        endpoints.get(0).account.isDefault = at == null;
        return endpoints;
    }

    private static String readSecret() {
        String file = variable("GMS_HTTP_SECRET");
        try {
            return file == null ? null : Text.read(Path.of(file));
        } catch (IOException e) {
            throw new IllegalArgumentException("can't read GMS_HTTP_SECRET: " + e, e);
        }
    }

    private SSLContext readCa() {
        try {
            if (caFile == null) {
                return SSLContext.getDefault();
            }
            KeyStore store = KeyStore.getInstance(KeyStore.getDefaultType());
            store.load(null, null);
            var pem = new ByteArrayInputStream(Text.read(Path.of(caFile)).getBytes(StandardCharsets.UTF_8));
            for (Certificate certificate : CertificateFactory.getInstance("X.509").generateCertificates(pem)) {
                store.setCertificateEntry("ca" + store.size(), certificate);
            }
            if (store.size() == 0) {
                throw new CertificateException("it holds no certificate in PEM form");
            }
            TrustManagerFactory trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
            trust.init(store);
            SSLContext context = SSLContext.getInstance("TLS");
            context.init(null, trust.getTrustManagers(), null);
            return context;
        } catch (IOException | GeneralSecurityException e) {
            throw new IllegalArgumentException("can't read a CA's certificate from " + caFile + ": " + e, e);
        }
    }

    /** Returns where a member on this host listens by default: on IPv6 if there is no 127.0.0.1. */
    private static String defaultAddress() {
        // Connecting a datagram socket sends nothing.
        try (var probe = new DatagramSocket(new InetSocketAddress("127.0.0.1", 0))) {
            probe.connect(probe.getLocalSocketAddress());
            return "127.0.0.1:7780";
        } catch (IOException e) {
            return "[::1]:7780";
        }
    }

    private static String variable(String name) {
        String value = System.getenv(name);
        return value == null || value.isEmpty() ? null : value;
    }
}
