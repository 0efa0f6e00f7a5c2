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
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.BooleanSupplier;

/**
 * One call of role, lock or shards. Its own thread, the keeper, talks to whichever member can give turns.
 * So neither the application's interrupts nor its work can delay a renewal or a release.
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
    private final Thread keeper;
    /** Opens when the last work for each role has returned. Only the keeper uses the map. */
    private final Map<String, CountDownLatch> lastWork = new HashMap<>();
    private volatile Claim claim;
    /** Why no member gives turns at present. */
    private volatile Unavailable outage;
    private boolean hasWarned;

    // The monitor guards the rest.
    private final Set<Grant> inUse = new HashSet<>();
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
            for (long pause = Claim.PAUSE_MIN; !isOver(); ) {
                try {
                    client.askAny(this::use);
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
        synchronized (this) {
            isDone = true;
            stop(cause);
        }
        client.forget(this);
    }

    private Void use(Endpoint at) throws InterruptedException {
        if (isOver()) {
            return null;
        }
        // Until the member answers, a timeout is its fault rather than a holder's.
        outage = outage == null ? new Unavailable(at.address + ": no answer in time", "") : outage;
        Claim opened = Claim.open(at, request, client.wantsProof, client.grace);
        outage = opened.obstacle();
        synchronized (this) {
            claim = opened;
            isInterruptible = true;
        }
        watch(opened);
        try {
            while (!isOver() && (request.has("shards") || opened.grants.isEmpty() || opened.hasTurn())) {
                Unavailable obstacle = opened.obstacle();
                // Another member would say the same about these two, and moving costs the place in the queue.
                if (obstacle != null && (request.has("try") || client.endpoints.size() > 1
                        && !obstacle.code().equals("undecided") && !obstacle.code().equals("schedule_conflict"))) {
                    throw obstacle;
                }
                note(obstacle);
                start(opened, opened.step());
                if (opened.grants.isEmpty() && !IS_WARM.getAndSet(true)) {
                    Clock.daemon("warm-up", this::rehearse).start();
                }
            }
        } catch (InterruptedException e) {
            return null;
        } finally {
            leave(opened);
        }
        return null;
    }

    private void leave(Claim left) {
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
        claim = null;
    }

    /** Stops turns in time, even if the keeper waits for an answer and the work never looks. */
    private void watch(Claim watched) {
        long next = Clock.RECHECK;
        for (Grant grant : watched.grants.values()) {
            long left = grant.activeFor();
            next = left > 0 ? Math.min(next, left) : next;
        }
        if (work == null && !caller.isAlive()) {
            abandon();
        }
        if (claim == watched) {
            Clock.after(next, () -> watch(watched));
        }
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
            setDaemon(caller.isDaemon());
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
            }
            grant.release();
            done.countDown();
            Thread.interrupted();
            if (returned(grant, cause)) {
                // A released shard comes straight back, unless it is handed over.
                if (!grant.handoverAsked) {
                    pauseUntil(began + PACE);
                }
                from.giveBack(grant);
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
    private void rehearse() {
        JsonObject answer = Text.parse("{\"turns\": [{\"role\": \"warm-up\", \"token\": 1, \"valid_for_ms\": 60000}]}");
        Claim dummy = new Claim(null, null, answer, answer, 0);
        Candidacy standIn = new Candidacy(client, name, answer, turn -> turn.isActive());
        Grant grant = dummy.apply(answer, Clock.now(), true).get(0);
        new LockTurn(grant, new Candidacy(client, name, answer, null)).isActive();
        dummy.hasTurn();
        standIn.start(dummy, List.of(grant));
    }

    /** Warns once of each outage. Every member is starting at first, and every free lock is undecided. */
    private void note(Unavailable reason) {
        outage = reason;
        if (reason == null) {
            hasWarned = false;
        } else if (!hasWarned && !reason.code().equals("starting") && !reason.code().equals("undecided") && !isOver()) {
            hasWarned = true;
            Client.warn(name + " waits for a member: " + reason.getMessage());
        }
    }

    private void await(long timeout, BooleanSupplier isMet) throws InterruptedException {
        long until = Clock.now() + timeout;
        for (long left; !isMet.getAsBoolean() && (left = until - Clock.now()) > 0; ) {
            wait(Math.min(left, 1000));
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
