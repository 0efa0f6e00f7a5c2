package gms.client;

import java.io.BufferedInputStream;
import java.io.ByteArrayOutputStream;
import java.io.EOFException;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.InetSocketAddress;
import java.net.ProtocolException;
import java.net.SocketTimeoutException;
import java.net.StandardProtocolFamily;
import java.net.StandardSocketOptions;
import java.net.UnixDomainSocketAddress;
import java.net.UnknownHostException;
import java.nio.channels.Channels;
import java.nio.channels.SocketChannel;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.Future;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.SSLSocket;

/** One HTTP/1.1 connection, which an interrupt closes. The JDK's own clients can't use a Unix socket. */
final class Connection implements AutoCloseable {
    interface Io<T> {
        T run() throws IOException;
    }

    final Map<String, String> headers = new HashMap<>();
    int status;
    long idleSince;
    InetSocketAddress peer;
    private final SocketChannel channel;
    private InputStream in;
    private OutputStream out;
    private volatile boolean timedOut;
    private boolean isChunked;
    /** The bytes left of the body, or of its present chunk. */
    private long left;

    Connection(boolean isUnix) throws IOException {
        channel = isUnix ? SocketChannel.open(StandardProtocolFamily.UNIX) : SocketChannel.open();
    }

    /** Connects to the socket, or else to the pinned address, or else to the server's name. */
    void connect(String socket, InetSocketAddress pinned, InetSocketAddress server, SSLContext tls, Account account)
            throws IOException {
        if (socket != null) {
            var path = UnixDomainSocketAddress.of(socket);
            channel.connect(path);
            account.check(path.getPath());
            in = new BufferedInputStream(Channels.newInputStream(channel));
            out = Channels.newOutputStream(channel);
            return;
        }
        peer = pinned != null ? pinned : new InetSocketAddress(server.getHostString(), server.getPort());
        if (peer.isUnresolved()) {
            throw new UnknownHostException("unknown host");
        }
        channel.setOption(StandardSocketOptions.TCP_NODELAY, true).connect(peer);
        var stream = channel.socket();
        // This differs from `peer` if that is a wildcard.
        account.check(stream.getLocalAddress(), (InetSocketAddress) channel.getRemoteAddress());
        if (tls != null) {
            var secure = (SSLSocket) tls.getSocketFactory()
                    .createSocket(stream, server.getHostString(), server.getPort(), true);
            SSLParameters parameters = secure.getSSLParameters();
            parameters.setEndpointIdentificationAlgorithm("HTTPS");
            secure.setSSLParameters(parameters);
            stream = secure;
        }
        in = new BufferedInputStream(stream.getInputStream());
        out = stream.getOutputStream();
    }

    /** Closes the connection if the action fails or takes too long. */
    <T> T within(long millis, Io<T> action) throws IOException {
        Future<?> alarm = Clock.after(millis, () -> {
            timedOut = true;
            close();
        });
        try {
            return action.run();
        } catch (IOException | NumberFormatException e) {
            close();
            throw timedOut ? new SocketTimeoutException("no answer in time")
                    : e instanceof IOException cause ? cause : new ProtocolException("the answer is not HTTP");
        } finally {
            alarm.cancel(false);
        }
    }

    /** Sends a request, and reads the head of the answer. */
    Connection send(byte[] request) throws IOException {
        out.write(request);
        String[] first = line(false).split(" ");
        status = Integer.parseInt(first.length > 1 && first[0].startsWith("HTTP/1.") ? first[1] : "");
        headers.clear();
        for (String line; !(line = line(false)).isEmpty(); ) {
            String[] header = line.toLowerCase(Locale.ROOT).split(":", 2);
            headers.put(header[0], header[header.length - 1].strip());
        }
        isChunked = headers.containsKey("transfer-encoding");
        left = isChunked ? 0 : Long.parseLong(headers.getOrDefault("content-length", Long.toString(Long.MAX_VALUE)));
        return this;
    }

    String body() throws IOException {
        var content = new ByteArrayOutputStream();
        while (hasMore()) {
            byte[] part = in.readNBytes((int) Math.min(left, Text.BYTES_MAX + 1));
            content.writeBytes(part);
            left -= part.length;
            if (content.size() > Text.BYTES_MAX) {
                throw new ProtocolException("the answer is larger than 16 MiB");
            } else if (left > 0 && (isChunked || headers.containsKey("content-length"))) {
                throw new EOFException("the answer was cut short");
            } else if (left > 0) {
                close();
                break;
            }
        }
        return content.toString(StandardCharsets.UTF_8);
    }

    String line(boolean ofBody) throws IOException {
        var line = new ByteArrayOutputStream();
        while (line.size() < Text.BYTES_MAX) {
            int next = !ofBody || hasMore() ? in.read() : -1;
            left -= ofBody ? 1 : 0;
            if (next < 0) {
                throw new EOFException("the connection was closed");
            } else if (next == '\n') {
                return line.toString(StandardCharsets.UTF_8).strip();
            }
            line.write(next);
        }
        throw new ProtocolException("a line is longer than 16 MiB");
    }

    private boolean hasMore() throws IOException {
        if (isChunked && left == 0) {
            // The line break after the previous chunk comes first.
            String size = line(false);
            left = Long.parseLong((size.isEmpty() ? line(false) : size).split(";", 2)[0], 16);
            isChunked = left > 0;
            while (!isChunked && !line(false).isEmpty()) {
                continue;
            }
        }
        return left > 0;
    }

    boolean isReusable() {
        return channel.isOpen() && !"close".equals(headers.get("connection"));
    }

    @Override
    public void close() {
        try {
            channel.close();
        } catch (IOException e) {
            Client.LOG.log(System.Logger.Level.DEBUG, "can't close a connection", e);
        }
    }
}
