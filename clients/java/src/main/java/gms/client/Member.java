package gms.client;

import java.util.Map;
import java.util.Optional;

/**
 * A member of the cluster.
 *
 * @param id changes whenever the member joins
 * @param addr where other members reach it
 * @param status {@code alive}, {@code suspect} or {@code checking}
 */
public record Member(String name, String id, String addr, String status, boolean drains, Map<String, String> tags) {
    private static final int PORT_MAX = 65535;

    /**
     * Returns where its service listens, as {@code IP:PORT}, unless it lacks a valid port. In the list for
     * {@code service=NAME}, that is the named service.
     */
    public Optional<String> serviceAddr() {
        // This repeats the member's field service_addr, because a new component would break record patterns.
        String host = addr.substring(0, addr.lastIndexOf(':') + 1);
        return Optional.ofNullable(tags.get("port"))
                .filter(port -> port.matches("[1-9][0-9]{0,4}") && Integer.parseInt(port) <= PORT_MAX)
                .map(port -> host + port);
    }
}
