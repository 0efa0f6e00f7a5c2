package gms.client;

import java.time.Duration;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** A turn for unit tests, which needs no member. It lasts until the test ends it. */
public final class FakeTurn extends Turn {
    private static final Pattern SHARD = Pattern.compile(".+/(\\d{1,4})");
    private static final long YEAR = Duration.ofDays(365).toMillis();

    /** Makes an active turn. A name such as {@code mail/3} makes it a shard's. */
    public FakeTurn(String name, long token) {
        super(new Grant(name, token, shardIn(name), Clock.now() + YEAR, 0));
    }

    /** Runs the work on this thread, which {@link #end} interrupts. Then waits for stop actions, and releases the turn. */
    public <X extends Exception> void run(Client.Work<X> work) throws X, InterruptedException {
        grant.begin();
        try {
            work.run(this);
        } finally {
            grant.awaitActions();
            // The turn's interrupt must not reach the rest of the test.
            Thread.interrupted();
            grant.release();
        }
    }

    /** Asks the work to stop, as a move does. The grace period lasts until {@link #end}. */
    public void handOver() {
        grant.handoverAsked = true;
        grant.askToStop(YEAR);
    }

    /** Cancels the turn, as a loss does. */
    public void end() {
        grant.end();
    }

    private static int shardIn(String name) {
        Matcher shard = SHARD.matcher(name);
        return shard.matches() ? Integer.parseInt(shard.group(1)) : -1;
    }
}
