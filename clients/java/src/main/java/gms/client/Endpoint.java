package gms.client;

import com.google.gson.JsonObject;
import gms.client.GmsException.Unavailable;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.SocketException;
import java.net.SocketTimeoutException;
import java.net.URI;
import java.net.URISyntaxException;
import java.nio.charset.StandardCharsets;
import java.security.cert.CertificateException;
import java.security.cert.CertificateExpiredException;
import java.security.cert.CertificateNotYetValidException;
import java.util.Deque;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedDeque;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import javax.net.ssl.SSLContext;

/** Requests to one address of a member, over kept connections. Any thread may use it. */
final class Endpoint {
    /** Keeps a claim's requests at the IP address that opened it, even if the name moves or DNS fails. */
    static final class Route {
        private volatile InetSocketAddress peer;
    }

    // A member closes a connection that is idle for 5 s.
    private static final long IDLE_MAX = 4000;
    // A member that failed comes last for this long. Otherwise each call would wait for a frozen one.
    private static final long AVOID = 30_000;
    private static final Pattern HOST_AND_PORT = Pattern.compile("(\\[.+]|[\\w.-]+):(\\d{1,5})");

    final String address;
    /** The path of the Unix socket, or null. */
    final String socket;
    final long timeout;
    final Account account;
    volatile long avoidUntil = Long.MIN_VALUE;
    private final URI url;
    private final SSLContext tls;
    private final String headers;
    private final Deque<Connection> idle = new ConcurrentLinkedDeque<>();
    private final AtomicBoolean sweepIsDue = new AtomicBoolean();
    private final Map<Optional<InetSocketAddress>, Session> sessions = new ConcurrentHashMap<>();
    private volatile long memberTimeout;

    Endpoint(String address, String secret, SSLContext tls, long timeout) {
        this.address = address;
        this.timeout = timeout;
        account = new Account(address);
        this.tls = address.startsWith("https:") ? tls : null;
        socket = address.matches("unix:.+") ? address.substring("unix:".length()) : null;
        url = socket != null ? URI.create("http://localhost") : url(address);
        if (socket != null && socket.getBytes(StandardCharsets.UTF_8).length > 106) {
            throw new IllegalArgumentException("the path in " + address + " is too long for a socket");
        }
        headers = "Host: " + url.getRawAuthority() + "\r\nContent-Type: application/json\r\n"
                + (secret == null ? "" : "Authorization: Bearer " + secret + "\r\n");
    }

    private static URI url(String address) {
        String problem = '"' + address + "\" is not an address: use unix:PATH, HOST:PORT or https://HOST:PORT";
        try {
            URI url = new URI((address.contains("://") ? address : "http://" + address).replaceAll("/+$", ""));
            if (url.toString().matches("https?://[^@?#]+") && server(url) != null) {
                return url;
            }
            throw new IllegalArgumentException(problem);
        } catch (URISyntaxException e) {
            throw new IllegalArgumentException(problem, e);
        }
    }

    /** Returns the URL's host and port, or null. {@link URI} itself knows neither in a name such as {@code gms_1}. */
    private static InetSocketAddress server(URI url) {
        Matcher parts = HOST_AND_PORT.matcher(String.valueOf(url.getRawAuthority()));
        int port = parts.matches() ? Integer.parseInt(parts.group(2)) : 0;
        return port > 0 && port < 65_536 ? InetSocketAddress.createUnresolved(parts.group(1), port) : null;
    }

    Session session(Route route) {
        return sessions.compute(Optional.ofNullable(route.peer),
                // A session whose member went away has followed the name to another.
                (peer, last) -> last != null && peer.equals(Optional.ofNullable(last.route.peer)) ? last : new Session(this, route));
    }

    long memberTimeout() throws InterruptedException {
        if (memberTimeout == 0 && call("/v1/view", null, timeout).get("timing") instanceof JsonObject timing) {
            memberTimeout = Text.number(timing, "member_timeout_ms", 0);
        }
        return memberTimeout;
    }

    JsonObject call(String path, JsonObject body, long limit) throws InterruptedException {
        return call(path, body, limit, new Route());
    }

    /** Sends a GET, or a POST if there is a body. */
    JsonObject call(String path, JsonObject body, long limit, Route route) throws InterruptedException {
        byte[] request = encode(path, body, "");
        long deadline = Clock.now() + limit;
        for (Connection kept = takeIdle(route); ; kept = null) {
            try {
                Connection connection = kept != null ? kept : connect(limit, route.peer);
                String content = connection.within(deadline - Clock.now(), () -> connection.send(request).body());
                int status = connection.status;
                keep(connection);
                JsonObject answer = parse(status, content);
                route.peer = connection.peer;
                return answer;
            } catch (IOException e) {
                // The member may have closed a kept connection. Every request is safe to repeat.
                if (kept == null || e instanceof SocketTimeoutException || Thread.currentThread().isInterrupted()) {
                    throw failed(e);
                }
            } catch (Unavailable e) {
                if (!e.code().equals("too_many_requests") || Clock.now() + 100 > deadline) {
                    throw e;
                }
                Thread.sleep(50);
            }
        }
    }

    byte[] encode(String path, JsonObject body, String moreHeaders) {
        String text = body == null ? "" : body.toString();
        return ((body == null ? "GET " : "POST ") + url.getRawPath() + path + " HTTP/1.1\r\n" + headers + moreHeaders
                + "Content-Length: " + text.getBytes(StandardCharsets.UTF_8).length + "\r\n\r\n" + text)
                .getBytes(StandardCharsets.UTF_8);
    }

    Connection connect(long limit, InetSocketAddress pinned) throws IOException {
        Connection connection = new Connection(socket != null);
        try {
            return connection.within(limit, () -> {
                connection.connect(socket, pinned, server(url), tls, account);
                return connection;
            });
        } catch (SocketException e) {
            if (pinned == null) {
                throw e;
            }
            return connect(limit, null);
        }
    }

    private Connection takeIdle(Route route) {
        for (Connection connection : idle) {
            if ((route.peer == null || route.peer.equals(connection.peer)) && idle.remove(connection)) {
                return connection;
            }
        }
        return null;
    }

    /** Returns the body of a success, and throws the error in any other answer. */
    JsonObject parse(int status, String content) {
        JsonObject body = Text.parse(content);
        if (status == 200 && body != null) {
            return body;
        }
        String code = body == null ? "" : Text.string(body, "code");
        String message = address + ": " + (body != null && body.has("detail") ? Text.string(body, "detail")
                : "status " + status + " without the expected JSON; is this a member?");
        throw status >= 500 || status == 408 || code.equals("too_many_requests") ? new Unavailable(message, code)
                : new GmsException(message, status, code);
    }

    /** Handles and describes a request that got no answer. */
    GmsException failed(IOException error) throws InterruptedException {
        if (Thread.interrupted()) {
            throw new InterruptedException();
        }
        // A firewall may have dropped the idle connections too, and each would cost a timeout.
        closeIdle(0);
        avoid(error instanceof SocketTimeoutException);
        String message = address + ": " + (error.getMessage() == null ? error : error.getMessage());
        boolean isUntrusted = false;
        for (Throwable cause = error; cause != null; cause = cause.getCause()) {
            // The outer message says only "validity check failed".
            if (cause instanceof CertificateExpiredException || cause instanceof CertificateNotYetValidException) {
                String what = cause instanceof CertificateExpiredException ? "has expired" : "is not valid yet";
                return new GmsException.Untrusted(address + ": a certificate " + what + " (" + cause.getMessage()
                        + "); renew the member's --http-cert, or correct this host's clock");
            }
            isUntrusted |= cause instanceof CertificateException;
        }
        if (isUntrusted) {
            return new GmsException.Untrusted(message + "; check the member's certificate and GMS_HTTP_CA");
        }
        if (socket != null && message.endsWith("Permission denied")) {
            return new GmsException(message + "; see `gms run --socket-mode`", 0, "");
        }
        GmsException outage = new Unavailable(message, "");
        outage.initCause(error);
        return outage;
    }

    void avoid(boolean isSlow) {
        // A drain reaches only the local member's clients, so avoid that member only if it is slow.
        if (socket == null || isSlow) {
            avoidUntil = Clock.now() + AVOID;
        }
    }

    private void keep(Connection connection) {
        if (!connection.isReusable()) {
            connection.close();
            return;
        }
        connection.idleSince = Clock.now();
        idle.addFirst(connection);
        sweepLater();
    }

    private void sweepLater() {
        if (!idle.isEmpty() && !sweepIsDue.getAndSet(true)) {
            Clock.after(500, () -> {
                sweepIsDue.set(false);
                closeIdle(IDLE_MAX);
                sweepLater();
            });
        }
    }

    void closeIdle(long age) {
        for (Connection connection : idle) {
            if (Clock.now() - connection.idleSince >= age && idle.remove(connection)) {
                connection.close();
            }
        }
    }
}
