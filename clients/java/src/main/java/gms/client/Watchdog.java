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
    private static final AtomicBoolean HAS_NEW_TURN = new AtomicBoolean();
    /** No known turn runs short before this time, because deadlines only move on. */
    private static volatile long safeUntil;

    private Watchdog() {}

    /** Must follow the start of each turn. */
    static void add(Candidacy candidacy) {
        WATCHED.add(candidacy);
        HAS_NEW_TURN.set(true);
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
            long now = Clock.now();
            if (HAS_NEW_TURN.getAndSet(false) || now >= safeUntil) {
                // If a check throws, the next round repeats them all.
                safeUntil = now;
                long safeFor = Clock.FOREVER;
                for (Candidacy candidacy : WATCHED) {
                    safeFor = Math.min(safeFor, candidacy.check());
                }
                safeUntil = now + safeFor;
            }
            next = Math.min(next, safeUntil - now);
        } finally {
            IS_DUE.set(false);
            checkAfter(next);
        }
    }
}
