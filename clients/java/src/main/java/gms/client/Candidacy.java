package gms.client;

import com.google.gson.JsonObject;
import gms.client.GmsException.Unavailable;
import java.io.InterruptedIOException;
import java.nio.channels.ClosedByInterruptException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.BooleanSupplier;

/**
 * One call of role, lock or shards. Its own thread, the keeper, talks to whichever member can give turns.
 * So neither the application's interrupts nor its work can delay a renewal or a release.
 * While a {@link Session} renews the claim, there is no keeper.
 */
final class Candidacy {
    // Enough for a working member to open or close a claim, and all that a frozen one adds to a cancellation.
    private static final long GRACE = 500;
    // The least time between two starts of the work for one role or shard. Each turn costs the cluster views.
    private static final long PACE = 100;
    private static final AtomicBoolean IS_WARM = new AtomicBoolean();

    private final Client client;
    private final String name;
    private final JsonObject request;
    /** Null for a lock, whose work runs on the caller's thread. */
    private final Client.Work<?> work;
    private final Thread caller = Thread.currentThread();
    private final CompletableFuture<Void> result = new CompletableFuture<>();
    /** Opens when the last work for each role has returned. Only the keeper uses the map. */
    private final Map<String, CountDownLatch> lastWork = new HashMap<>();
    private volatile Claim claim;
    /** Why no member gives turns at present. */
    private volatile Unavailable outage;
    private int startsSeen;
    private volatile boolean hasWarned;
    private volatile boolean isAsync;
    /** Why the session has given the claim back. */
    private volatile GmsException dismissal;

    // The monitor guards the rest.
    private final Set<Grant> inUse = new HashSet<>();
    private Thread keeper;
    private boolean isShared;
    private Throwable failure;
    private boolean isStopping;
    private boolean isInterruptible;
    private boolean isAbandoned;
    private boolean isUnlocked;
    private boolean isDone;
    private long nextTurnAt;

    Candidacy(Client client, String name, JsonObject request, Client.Work<?> work) {
        this.client = client;
        this.name = name;
        this.request = request;
        this.work = work;
        keeper = Clock.daemon(name, this::keep);
    }

    /** Runs the work until it fails or the client closes, and returns the failure or null. */
    synchronized Throwable serve() throws InterruptedException {
        keeper.start();
        try {
            await(Clock.FOREVER, () -> isStopping);
        } finally {
            finish();
        }
        return failure;
    }

    synchronized CompletableFuture<Void> serveAsync() {
        isAsync = true;
        result.whenComplete((none, error) -> {
            stop(null);
            // Perhaps nobody looks at the result.
            if (error != null && !result.isCancelled()) {
                Client.warn(name + " has ended with " + error);
            }
        });
        keeper.start();
        return result;
    }

    /** Takes in what the session has heard, and throws if the claim should end. */
    void handleRenewal(Claim shared) {
        if (claim == shared) {
            checkObstacle(shared);
        }
    }

    /** Takes the claim back from the session. With an error, the claim is of no more use. */
    synchronized void resume(Claim shared, GmsException error) {
        if (isShared && claim == shared) {
            isShared = false;
            dismissal = error;
            try {
                keeper.start();
            } catch (OutOfMemoryError noMoreThreads) {
                // Nobody renews the claim any more, so it expires.
                shared.session.remove(shared);
                inUse.forEach(Grant::stop);
                Watchdog.remove(this);
                end(noMoreThreads);
            }
        }
    }

    synchronized LockTurn lock(long timeout) throws InterruptedException {
        keeper.start();
        LockTurn turn = null;
        try {
            // The member limits how long a try takes.
            await(timeout == 0 ? Clock.FOREVER : timeout, () -> isStopping || !inUse.isEmpty());
            if (!isStopping && !inUse.isEmpty()) {
                turn = new LockTurn(inUse.iterator().next(), this);
                return turn;
            }
        } finally {
            if (turn == null) {
                inUse.clear();
                finish();
            }
        }
        if (failure instanceof Error error) {
            throw error;
        } else if (failure instanceof RuntimeException e && !(e instanceof GmsException g && g.code().equals("held"))) {
            throw e;
        }
        client.checkOpen();
        Unavailable reason = outage;
        throw failure == null && reason != null ? reason
                : new GmsException.LockTimeout("did not get " + name + " within " + timeout + " ms");
    }

    /** Returns false if the lock was lost, but only the first time. */
    synchronized boolean unlock(Grant grant) {
        if (isUnlocked) {
            return true;
        }
        isUnlocked = true;
        boolean wasIntact = grant.release();
        inUse.clear();
        finish();
        return wasIntact;
    }

    /** Lets a lock expire. A release would be wrong, because nobody knows whether its work has stopped. */
    synchronized void abandon() {
        if (!inUse.isEmpty()) {
            isAbandoned = true;
            inUse.forEach(Grant::end);
            inUse.clear();
            stop(null);
            Clock.daemon("warning", () -> Client.warn(name + " was never closed, so it will expire")).start();
        }
    }

    /** Takes no more turns, and tells all work to stop. Renewals go on until it has. */
    synchronized void stop(Throwable cause) {
        failure = failure == null ? cause : failure;
        isStopping = true;
        inUse.forEach(grant -> grant.askToStop(client.grace));
        changed();
    }

    /** Waits for the release, unless that needs the calling thread, as a lock's may. */
    synchronized void awaitRelease(long timeout) {
        Thread current = Thread.currentThread();
        boolean isNeeded = current instanceof Worker || current instanceof Grant.Action
                || work == null && (client.grace == 0 || current == caller);
        awaitQuietly(timeout, () -> isDone || !inUse.isEmpty() && isNeeded);
    }

    /** Returns whether the calling thread holds the lock of that title here. */
    boolean isHeldByCaller(String title) {
        if (caller != Thread.currentThread() || !name.equals(title)) {
            return false;
        }
        synchronized (this) {
            return inUse.stream().anyMatch(grant -> grant.remaining() > 0);
        }
    }

    private void finish() {
        stop(null);
        awaitQuietly(Clock.FOREVER, inUse::isEmpty);
        Claim last = claim;
        awaitQuietly(last == null || last.isSilent || last.grants.isEmpty() ? GRACE : GRACE + last.interval, () -> isDone);
    }

    private void changed() {
        if (isInterruptible && isOver()) {
            keeper.interrupt();
        } else if (isShared && isOver()) {
            resume(claim, null);
        }
        notifyAll();
    }

    private synchronized boolean isOver() {
        boolean hadItsTurn = claim != null && !claim.grants.isEmpty() && !request.has("shards");
        return inUse.isEmpty() && (isStopping || hadItsTurn);
    }

    private void keep() {
        Throwable cause = null;
        try {
            for (long pause = Claim.PAUSE_MIN; claim != null || !isOver(); ) {
                try {
                    Claim shared = client.askAny(claim == null ? null : claim.at, this::use);
                    if (shared != null) {
                        shared.session.join(shared, this);
                        return;
                    }
                    pause = Claim.PAUSE_MIN;
                    synchronized (this) {
                        await(nextTurnAt - Clock.now(), () -> isStopping);
                    }
                } catch (Unavailable e) {
                    if (request.has("try")) {
                        throw e;
                    }
                    note(e);
                    synchronized (this) {
                        await(Client.jitter(pause), () -> isStopping);
                    }
                    pause = Math.min(2 * pause, Client.PAUSE_MAX);
                }
            }
        } catch (InterruptedException | RuntimeException | Error e) {
            cause = e;
        }
        end(cause);
    }

    private void end(Throwable cause) {
        Throwable first;
        synchronized (this) {
            isDone = true;
            stop(cause);
            first = failure;
        }
        client.forget(this);
        if (first == null) {
            result.complete(null);
        } else {
            result.completeExceptionally(first);
        }
    }

    /** Keeps the claim that the session gave back, or else a new one. Returns it if it should join the session. */
    private Claim use(Endpoint at) throws InterruptedException {
        boolean isResumed = claim != null;
        if (!isResumed && isOver()) {
            return null;
        }
        Claim kept = isResumed ? claim : open(at);
        synchronized (this) {
            claim = kept;
            isInterruptible = true;
        }
        boolean joins = false;
        try {
            if (isResumed && dismissal != null) {
                throw dismissal;
            }
            while (!joins && !isOver() && !kept.isSpent()) {
                checkObstacle(kept);
                joins = kept.shouldJoin() && stepDown();
                if (!joins) {
                    start(kept, kept.step());
                }
                if (kept.grants.isEmpty() && !IS_WARM.getAndSet(true)) {
                    Clock.daemon("warm-up", () -> rehearse(at)).start();
                }
            }
        } catch (InterruptedException e) {
            return null;
        } finally {
            if (!joins) {
                leave(kept);
            }
        }
        return joins ? kept : null;
    }

    private Claim open(Endpoint at) throws InterruptedException {
        // Until the member answers, a timeout is its fault rather than a holder's.
        outage = outage == null ? new Unavailable(at.address + ": no answer in time", "") : outage;
        Claim opened = Claim.open(client, at, request);
        outage = opened.obstacle();
        opened.session.add(opened);
        return opened;
    }

    /** Returns whether this thread has ceased to be the keeper. */
    private synchronized boolean stepDown() {
        isShared = !isOver();
        isInterruptible = !isShared;
        if (isShared) {
            // Made here, it inherits the caller's class loader and thread locals, and not another role's.
            keeper = Clock.daemon(name, this::keep);
        }
        return isShared;
    }

    private void checkObstacle(Claim kept) {
        Unavailable obstacle = kept.obstacle();
        startsSeen = obstacle == null ? 0 : startsSeen;
        // After one round, the whole cluster starts, and each move would cost it two views.
        boolean allStart = obstacle != null && obstacle.code().equals("starting") && ++startsSeen > client.endpoints.size();
        // Another member would say the same about these two, and moving costs the place in the queue.
        if (obstacle != null && (request.has("try") || client.endpoints.size() > 1 && !allStart
                && !obstacle.code().equals("undecided") && !obstacle.code().equals("schedule_conflict"))) {
            throw obstacle;
        }
        note(obstacle);
    }

    private void leave(Claim left) {
        left.session.remove(left);
        synchronized (this) {
            isInterruptible = false;
            inUse.forEach(Grant::stop);
            awaitQuietly(Clock.FOREVER, inUse::isEmpty);
            Thread.interrupted();
        }
        left.grants.values().forEach(Grant::end);
        if (left.isSilent && !isAbandoned) {
            // Waiting for a frozen member again would delay the failover.
            Clock.daemon("close " + name, () -> left.giveBack(null)).start();
        } else if (!isAbandoned) {
            left.giveBack(null);
        }
        Watchdog.remove(this);
        claim = null;
    }

    /** Stops the turns whose time is up, and returns when to look again. */
    long check() {
        // The thread that holds a lock may end at any time.
        long next = work == null ? Clock.RECHECK : Clock.FOREVER;
        Claim watched = claim;
        if (watched == null) {
            return next;
        }
        for (Grant grant : watched.grants.values()) {
            long left = grant.remaining() - watched.interval / 2;
            next = left > 0 ? Math.min(next, left) : next;
        }
        if (work == null && !caller.isAlive()) {
            abandon();
        }
        return next;
    }

    private void start(Claim from, List<Grant> grants) {
        if (grants.isEmpty()) {
            return;
        } else if (!request.has("shards") && grants.get(0).activeFor() == 0) {
            throw new Unavailable("the turn of " + name + " was over before it began", "");
        }
        synchronized (this) {
            if (isStopping) {
                return;
            }
            inUse.addAll(grants);
            Watchdog.add(this);
            nextTurnAt = Clock.now() + PACE;
            if (work == null) {
                notifyAll();
                return;
            }
        }
        List<Worker> batch = new ArrayList<>();
        for (Grant grant : grants) {
            batch.add(new Worker(from, grant));
        }
        // Starting a thread waits until it gets a CPU. Beside busy shards, that would delay the renewals.
        if (request.has("shards")) {
            Clock.daemon("start " + name, () -> batch.forEach(Worker::launch)).start();
        } else {
            batch.get(0).launch();
        }
    }

    /** Returns whether to release the turn by itself. Otherwise closing the claim will. */
    private synchronized boolean returned(Grant grant, Throwable cause) {
        inUse.remove(grant);
        // No work expects an Error, so the tasks that it started may be in the middle of a step.
        isAbandoned |= cause instanceof Error;
        if (cause != null) {
            stop(cause);
        }
        changed();
        return request.has("shards") && !isStopping;
    }

    private final class Worker extends Thread {
        private final Claim from;
        private final Grant grant;
        private final CountDownLatch done = new CountDownLatch(1);
        private final CountDownLatch previous;

        Worker(Claim from, Grant grant) {
            super("gms work " + grant.role);
            this.from = from;
            this.grant = grant;
            previous = lastWork.put(grant.role, done);
            // Threads that the work starts inherit this.
            setDaemon(isAsync || caller.isDaemon());
        }

        void launch() {
            try {
                start();
            } catch (OutOfMemoryError noMoreThreads) {
                done.countDown();
                returned(grant, noMoreThreads);
            }
        }

        @Override
        public void run() {
            Throwable cause = null;
            long began = Clock.now();
            try {
                // Work that has overrun its turn must not meet its successor in this process.
                if (previous != null) {
                    previous.await();
                }
                if (grant.begin()) {
                    work.run(new Turn(grant));
                }
            } catch (Throwable e) {
                cause = grant.activeFor() == 0 && isObedient(grant, e) ? null : e;
                from.hasFailed = grant.activeFor() > 0;
            }
            grant.release();
            done.countDown();
            Thread.interrupted();
            if (returned(grant, cause)) {
                // A released shard comes straight back, unless it is handed over.
                if (!grant.handoverAsked) {
                    pauseUntil(began + PACE);
                }
                from.returnShard(grant);
            }
        }
    }

    private synchronized void pauseUntil(long time) {
        awaitQuietly(time - Clock.now(), () -> isStopping);
    }

    /** A closed socket or a cancelled query reports its stop with an exception that nothing tells from a failure. */
    private boolean isObedient(Grant stopped, Throwable error) {
        if (isFromInterrupt(error)) {
            return true;
        }
        synchronized (this) {
            // If the candidacy ends anyway, the caller can have the exception.
            if (error instanceof Error || isStopping) {
                return false;
            }
        }
        Client.warn("the work of " + new Turn(stopped) + " stopped with " + error);
        return true;
    }

    private static boolean isFromInterrupt(Throwable error) {
        for (int depth = 0; error != null && depth < 16; depth++, error = error.getCause()) {
            if (error instanceof InterruptedException || error instanceof InterruptedIOException
                    || error instanceof ClosedByInterruptException) {
                return true;
            }
        }
        return false;
    }

    /** Runs a made-up turn while the real one is awaited, so that a takeover finds its code loaded. */
    void rehearse(Endpoint at) {
        JsonObject answer = Text.parse("{\"turns\": [{\"role\": \"warm-up\", \"token\": 1, \"valid_for_ms\": 60000}]}");
        Claim dummy = new Claim(client, at, new Endpoint.Route(), answer, answer);
        Candidacy standIn = new Candidacy(client, name, answer, turn -> turn.isActive());
        Grant grant = dummy.apply(answer, Clock.now(), true).get(0);
        new LockTurn(grant, new Candidacy(client, name, answer, null)).isActive();
        dummy.hasTurn();
        standIn.start(dummy, List.of(grant));
        // It has no keeper to do this, and would keep the timer's thread alive for ever.
        Watchdog.remove(standIn);
    }

    /** Warns once of each outage. Every member is starting at first, and every free lock is undecided. */
    private void note(Unavailable reason) {
        outage = reason;
        if (reason == null) {
            hasWarned = false;
        } else if (!reason.code().equals("starting") && !reason.code().equals("undecided") && !isOver()) {
            if (!reason.code().equals("schedule_conflict")) {
                client.warnOfOutage(reason, !hasWarned);
            } else if (!hasWarned) {
                Client.warn(name + " waits for a member: " + reason.getMessage());
            }
            hasWarned = true;
        }
    }

    private void await(long timeout, BooleanSupplier isMet) throws InterruptedException {
        long until = Clock.now() + timeout;
        for (long left; !isMet.getAsBoolean() && (left = until - Clock.now()) > 0; ) {
            // Only a time limit needs a look at the clock, which may have jumped in a suspend.
            wait(left > Clock.FOREVER / 2 ? 0 : Math.min(left, 1000));
        }
    }

    /** Waits through interrupts, and leaves them pending. */
    private void awaitQuietly(long timeout, BooleanSupplier isMet) {
        long until = Clock.now() + timeout;
        boolean wasInterrupted = false;
        while (true) {
            try {
                await(until - Clock.now(), isMet);
                break;
            } catch (InterruptedException e) {
                wasInterrupted = true;
            }
        }
        if (wasInterrupted) {
            Thread.currentThread().interrupt();
        }
    }
}
