package gms.client;

import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;

/**
 * The sole right to do a job for a time. Any thread may use it.
 *
 * <p>A turn stops being active when the cluster ends it, the client is closed, or a role or shard is
 * to be handed over. If renewals fail, it stops an eighth of the member timeout before its deadline.
 *
 * <p>It is then <em>cancelled</em>, which interrupts the work of a role or shard. After a handover or a
 * close, the {@linkplain Settings#grace grace period} comes first. A lost turn is cancelled at once.
 */
public sealed class Turn permits LockTurn, FakeTurn {
    final Grant grant;

    Turn(Grant grant) {
        this.grant = grant;
    }

    /** Returns whether to start more work. Once false, it stays false. */
    public boolean isActive() {
        grant.giveWay();
        return grant.activeFor() > 0;
    }

    /** Sleeps while the turn is active, for at most the timeout. Returns whether to stop. */
    public boolean awaitStop(Duration timeout) throws InterruptedException {
        return grant.awaitStop(timeout.isNegative() ? 0 : Clock.millis(timeout, "the timeout"));
    }

    /**
     * Waits for a task through any interrupt, which stays pending. With {@link Future#get}, the turn's
     * interrupt would end the work while the task still runs. Don't cancel the task: that ends this wait too.
     */
    public <T> T await(Future<T> task) throws ExecutionException {
        boolean wasInterrupted = false;
        try {
            while (true) {
                try {
                    return task.get();
                } catch (InterruptedException e) {
                    wasInterrupted = true;
                }
            }
        } finally {
            if (wasInterrupted) {
                Thread.currentThread().interrupt();
            }
        }
    }

    /**
     * Runs an action on a new thread if the turn stops before its release, such as stopping a service.
     * The release waits for the action. If it still runs when the turn is cancelled later, it is interrupted.
     */
    public void onStop(Runnable action) {
        when(grant.toldToStop, grant, action);
    }

    /** Is like {@link #onStop}, but waits until the turn is cancelled. Use it for what no interrupt ends, such as a query. */
    public void onCancel(Runnable action) {
        when(grant.cancelled, grant, action);
    }

    // Static, because a lambda that captured the turn would keep a forgotten lock reachable.
    private static void when(CompletableFuture<Void> event, Grant grant, Runnable action) {
        Objects.requireNonNull(action, "the action is null");
        event.thenRun(() -> grant.start(action));
    }

    /** Returns the time until work must have stopped, unless the turn is renewed. Zero stays zero. */
    public Duration remaining() {
        return Duration.ofMillis(grant.remaining());
    }

    /** Returns whether the cluster waits for this turn. Renewals go on until it is released. */
    public boolean isHandoverAsked() {
        return grant.handoverAsked;
    }

    /** Returns the fencing token, which is larger in each later turn. Send it with every write. */
    public long token() {
        return grant.token;
    }

    /** Returns the name of the role or lock. A shard's name is {@code GROUP/NUMBER}. */
    public String name() {
        return grant.role;
    }

    /** Returns the shard's number from 0, or -1 for a role or lock. */
    public int shard() {
        return grant.shard;
    }

    @Override
    public String toString() {
        return '"' + name() + "\" with token " + token();
    }
}
