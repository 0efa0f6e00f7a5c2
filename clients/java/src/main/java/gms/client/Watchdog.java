package gms.client;

import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * Stops turns in time, even if a renewal hangs and the work never looks. One timer serves the whole process,
 * because a timer for each turn would keep an idle client busy.
 */
final class Watchdog {
    private static final Set<Candidacy> WATCHED = ConcurrentHashMap.newKeySet();
    private static final AtomicBoolean IS_DUE = new AtomicBoolean();

    private Watchdog() {}

    static void add(Candidacy candidacy) {
        WATCHED.add(candidacy);
        checkAfter(Clock.RECHECK);
    }

    static void remove(Candidacy candidacy) {
        WATCHED.remove(candidacy);
    }

    private static void checkAfter(long millis) {
        if (!WATCHED.isEmpty() && !IS_DUE.getAndSet(true)) {
            Clock.after(millis, Watchdog::check);
        }
    }

    private static void check() {
        long next = Clock.RECHECK;
        try {
            for (Candidacy candidacy : WATCHED) {
                next = Math.min(next, candidacy.check());
            }
        } finally {
            IS_DUE.set(false);
            checkAfter(next);
        }
    }
}
