package gms.client;

import java.io.FileInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import java.util.StringTokenizer;
import java.util.concurrent.atomic.AtomicLong;

/**
 * Keeps a client to the account that first answered at an address.
 *
 * <p>While a member is down, any user of its host may listen on its port. That user would get the client's secret,
 * and could hand out false lists and turns. So before a new connection to this host carries anything, the client
 * looks up the listener's owner in /proc/net. The first owner is remembered, and only it and root are accepted.
 *
 * <p>Another host, a NAT rule or another system shows no owner, and is not checked. But a program can hide by closing
 * its listener after it has accepted. So a loopback address that had an owner must still have one.
 */
final class Account {
    private static final long NONE = -1;
    private static final HexFormat HEX = HexFormat.of().withUpperCase();
    private static final String ANY = "00000000";
    private static final String MAPPED = ANY + ANY + hex(new byte[] {0, 0, -1, -1});
    private static final String LISTENING = "0A";
    // Less than a row. The kernel finds rows on demand, and all of them together take milliseconds.
    private static final int PIECE = 128;

    private final String address;
    private final AtomicLong remembered = new AtomicLong(NONE);
    private final AtomicLong reported = new AtomicLong(NONE);

    Account(String address) {
        this.address = address;
    }

    /** Throws if nothing may be sent on this new connection. */
    void check(InetAddress own, InetSocketAddress peer) throws IOException {
        boolean isLoopback = peer.getAddress().isLoopbackAddress();
        if (!isLoopback && !peer.getAddress().equals(own)) {
            return;
        }
        long uid = listenerUid(peer);
        if (uid == NONE) {
            if (isLoopback && remembered.get() != NONE) {
                throw new IOException("the program that took the connection no longer listens");
            }
            return;
        }
        long expected = remembered.updateAndGet(known -> known == NONE ? uid : known);
        if (uid == expected || uid == 0) {
            reported.set(NONE);
            return;
        }
        // The warning of the outage may be long past, or never come if another address works.
        if (reported.getAndSet(uid) != uid) {
            Client.warn(address + ": the user with uid " + uid + " listens there now, and not the one with uid "
                    + expected + " that answered first: stop that program, or restart this one");
        }
        throw new IOException("another user (uid " + uid + ") listens there now");
    }

    private static long listenerUid(InetSocketAddress at) {
        String ip = hex(at.getAddress().getAddress());
        String port = ":" + HEX.toHexDigits((short) at.getPort());
        if (ip.length() > ANY.length()) {
            return search("/proc/net/tcp6", List.of(ip + port, ANY.repeat(4) + port));
        }
        // Two accounts can't listen on overlapping addresses, so a match here settles it.
        long uid = search("/proc/net/tcp", List.of(ip + port, ANY + port));
        return uid != NONE ? uid
                : search("/proc/net/tcp6", List.of(MAPPED + ip + port, MAPPED + ANY + port, ANY.repeat(4) + port));
    }

    /** Returns the owner of the first of these addresses that has a listener. */
    private static long search(String table, List<String> addresses) {
        long uid = NONE;
        int bestRank = addresses.size();
        // A channel would fail in an interrupted thread, which would pass for a missing listener.
        try (InputStream in = new FileInputStream(table)) {
            var unread = new StringBuilder();
            nextRow(in, unread); // The heading.
            while (bestRank > 0) {
                // The fields are number, address, remote address, state, three counters, and uid.
                List<String> row = nextRow(in, unread);
                // Listeners come first.
                if (row.size() < 8 || !row.get(3).equals(LISTENING)) {
                    break;
                }
                int rank = addresses.indexOf(row.get(1));
                if (rank >= 0 && rank < bestRank) {
                    bestRank = rank;
                    uid = Long.parseLong(row.get(7));
                }
            }
            return uid;
        } catch (IOException | NumberFormatException e) {
            return NONE;
        }
    }

    /** Returns the fields of the next row, or none at the end. */
    private static List<String> nextRow(InputStream in, StringBuilder unread) throws IOException {
        byte[] piece = new byte[PIECE];
        int end;
        while ((end = unread.indexOf("\n")) < 0) {
            int size = in.read(piece);
            if (size < 0) {
                return List.of();
            }
            unread.append(new String(piece, 0, size, StandardCharsets.ISO_8859_1));
        }
        List<String> fields = new ArrayList<>();
        for (var words = new StringTokenizer(unread.substring(0, end)); words.hasMoreTokens(); ) {
            fields.add(words.nextToken());
        }
        unread.delete(0, end + 1);
        return fields;
    }

    /** Spells an address as the kernel does: in words of 32 bits, each in the host's byte order. */
    private static String hex(byte[] ip) {
        var text = new StringBuilder();
        for (var words = ByteBuffer.wrap(ip).order(ByteOrder.nativeOrder()); words.hasRemaining(); ) {
            text.append(HEX.toHexDigits(words.getInt()));
        }
        return text.toString();
    }
}
