package gms.client;

import java.lang.ref.Cleaner;
import java.lang.ref.Reference;

/**
 * A held lock, for try-with-resources. If the thread that took it ends, or the garbage collector finds
 * it unclosed, the client logs a warning and lets it expire.
 */
public final class LockTurn extends Turn implements AutoCloseable {
    private static final Cleaner CLEANER = Cleaner.create();
    private final Candidacy candidacy;
    private final Cleaner.Cleanable cleanable;

    LockTurn(Grant grant, Candidacy candidacy) {
        super(grant);
        this.candidacy = candidacy;
        cleanable = CLEANER.register(this, candidacy::abandon);
    }

    /**
     * Lets the next holder start at once, so stop all work first. It waits for running stop actions.
     * Further calls do nothing.
     *
     * @throws GmsException.TurnLost if the lock ran out first
     */
    @Override
    public void close() {
        // Outside the candidacy's monitor, which the renewals need.
        grant.awaitActions();
        boolean wasIntact = candidacy.unlock(grant);
        cleanable.clean();
        Reference.reachabilityFence(this);
        if (!wasIntact) {
            throw new GmsException.TurnLost("lost " + this + " before the work had ended");
        }
    }
}
