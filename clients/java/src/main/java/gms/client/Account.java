package gms.client;

import java.io.FileInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.LinkOption;
import java.nio.file.Path;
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
 *
 * <p>A new client has no first account to go by. So at the default address, which nobody has asked for, root refuses
 * the accounts that people log in to. A user's trial would otherwise hand out root's turns.
 */
final class Account {
    private static final long NONE = -2;
    /** No listener, although the address has connections. Behind a NAT rule, it would have none. */
    private static final long HIDDEN = -1;
    private static final HexFormat HEX = HexFormat.of().withUpperCase();
    private static final String ANY = "00000000";
    private static final String MAPPED = ANY + ANY + hex(new byte[] {0, 0, -1, -1});
    private static final String LISTENING = "0A";
    // Less than a row. The kernel finds rows on demand, and all of them together take milliseconds.
    private static final int PIECE = 128;

    volatile boolean isDefault;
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
        long uid = listenerUid(peer, false);
        // Linux lists the listeners first, but gVisor does not.
        if (uid < 0) {
            uid = listenerUid(peer, true);
        }
        boolean refusesLogins = isDefault && isRoot();
        if (uid < 0) {
            boolean hadOwner = isLoopback && remembered.get() != NONE;
            if (hadOwner || (refusesLogins && uid == HIDDEN)) {
                throw new IOException("the program that took the connection no longer listens");
            }
        } else if (refusesLogins && !isService(uid)) {
            throw refuse(uid, "listens there, and root trusts no login account by default: "
                    + "stop that program, or name the address in GMS_AT");
        } else {
            admit(uid);
        }
    }

    /** The same for a Unix socket. The owner of a link chooses where it leads, so that one counts. */
    void check(Path socket) throws IOException {
        if (socket.getFileSystem().supportedFileAttributeViews().contains("unix")) {
            admit(Integer.toUnsignedLong((int) Files.getAttribute(socket, "unix:uid", LinkOption.NOFOLLOW_LINKS)));
        }
    }

    private void admit(long uid) throws IOException {
        long expected = remembered.updateAndGet(known -> known == NONE ? uid : known);
        if (uid != expected && uid != 0) {
            throw refuse(uid, "listens there now, and not the one with uid " + expected
                    + " that answered first: stop that program, or restart this one");
        }
        reported.set(NONE);
    }

    private IOException refuse(long uid, String why) {
        // The warning of the outage may be long past, or never come if another address works.
        if (reported.getAndSet(uid) != uid) {
            Client.warn(address + ": the user with uid " + uid + " " + why);
        }
        return new IOException("another user (uid " + uid + ") listens there now");
    }

    private static boolean isRoot() {
        try {
            return Files.getAttribute(Path.of("/proc/self"), "unix:uid").equals(0);
        } catch (IOException | UnsupportedOperationException e) {
            return false;
        }
    }

    /** A system's account, one of systemd's DynamicUser=, an image's nonroot, or nobody. */
    private static boolean isService(long uid) {
        return uid < 1000 || (61184 <= uid && uid <= 65534);
    }

    private static long listenerUid(InetSocketAddress at, boolean readsAll) {
        String ip = hex(at.getAddress().getAddress());
        String port = ":" + HEX.toHexDigits((short) at.getPort());
        if (ip.length() > ANY.length()) {
            return search("/proc/net/tcp6", List.of(ip + port, ANY.repeat(4) + port), readsAll);
        }
        // Two accounts can't listen on overlapping addresses, so a match here settles it.
        long uid = search("/proc/net/tcp", List.of(ip + port, ANY + port), readsAll);
        var mapped = List.of(MAPPED + ip + port, MAPPED + ANY + port, ANY.repeat(4) + port);
        return uid >= 0 ? uid : Math.max(uid, search("/proc/net/tcp6", mapped, readsAll));
    }

    /** Returns the owner of the first of these addresses that has a listener. */
    private static long search(String table, List<String> addresses, boolean readsAll) {
        long uid = NONE;
        int bestRank = addresses.size();
        // A channel would fail in an interrupted thread, which would pass for a missing listener.
        try (InputStream in = new FileInputStream(table)) {
            var unread = new StringBuilder();
            nextRow(in, unread); // The heading.
            while (bestRank > 0) {
                // The fields are number, address, remote address, state, three counters, and uid.
                List<String> row = nextRow(in, unread);
                if (row.size() < 8) {
                    break;
                }
                int rank = addresses.indexOf(row.get(1));
                if (row.get(3).equals(LISTENING)) {
                    if (rank >= 0 && rank < bestRank) {
                        bestRank = rank;
                        uid = Long.parseLong(row.get(7));
                    }
                } else if (!readsAll) {
                    break;
                } else if (rank == 0) {
                    uid = Math.max(uid, HIDDEN);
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
