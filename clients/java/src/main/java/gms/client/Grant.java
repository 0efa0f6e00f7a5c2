package gms.client;

import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;

/**
 * The time given for one turn (cl-1, cl-2). Readers check the clock, so it ends on time even if renewals
 * hang. They take no lock, so busy work can't hold a renewal up.
 */
final class Grant {
    final String role;
    final long token;
    final int shard;
    final CompletableFuture<Void> toldToStop = new CompletableFuture<>();
    final CompletableFuture<Void> cancelled = new CompletableFuture<>();
    volatile boolean handoverAsked;
    volatile long renewAt = Long.MAX_VALUE;
    private final long margin;
    private final CountDownLatch stopped = new CountDownLatch(1);
    private volatile long deadline;
    private volatile boolean hasEnded;
    private volatile boolean ranShort;
    private volatile boolean shouldStop;
    private volatile boolean isCancelled;

    // The monitor guards the rest.
    private final Set<Thread> actions = new HashSet<>();
    private Future<?> graceTimer;
    private Thread worker;
    private boolean isReleased;

    Grant(String role, long token, int shard, long deadline, long margin) {
        this.role = role;
        this.token = token;
        this.shard = shard;
        this.deadline = deadline;
        this.margin = margin;
    }

    /** Returns the time until work must have stopped. Once zero, it stays zero. */
    long remaining() {
        long now = Clock.now();
        long left = deadline - now;
        if (left <= 0) {
            hasEnded = true;
        }
        if (left <= margin || hasEnded) {
            ranShort = true;
            stop();
        }
        return hasEnded ? 0 : left;
    }

    /** Returns the time until work should begin to stop. Once zero, it stays zero. */
    long activeFor() {
        long left = remaining() - margin;
        return shouldStop ? 0 : left;
    }

    /** Lets a renewal that is due go first. Linux ignores Java's priorities, and shares the CPU evenly. */
    void giveWay() {
        long began = Clock.now();
        if (began > renewAt && !shouldStop) {
            Thread.yield();
            // Only a long queue for the CPU is a reason to pause. A slow member is none.
            boolean isCrowded = Clock.now() - began > 20;
            for (long now; isCrowded && (now = Clock.now()) > renewAt && now - began < 4 * margin
                    && activeFor() > 0 && !Thread.currentThread().isInterrupted(); ) {
                LockSupport.parkNanos(TimeUnit.MILLISECONDS.toNanos(margin / 8));
            }
        }
    }

    void extend(long until) {
        if (remaining() > 0) {
            deadline = Math.max(deadline, until);
        }
    }

    /** Makes the turn inactive, and cancels it after the grace period. */
    void askToStop(long grace) {
        if (grace == 0) {
            stop();
        } else if (!shouldStop) {
            synchronized (this) {
                if (!shouldStop && !isReleased) {
                    shouldStop = true;
                    graceTimer = Clock.after(grace, this::stop);
                    toldToStop.complete(null);
                    stopped.countDown();
                }
            }
        }
    }

    /** Makes the turn inactive, and cancels it at once. */
    void stop() {
        if (isCancelled) {
            return;
        }
        synchronized (this) {
            if (isCancelled) {
                return;
            }
            // Set first, so that work which gets the interrupt finds the turn stopped.
            shouldStop = true;
            isCancelled = true;
            if (graceTimer != null) {
                graceTimer.cancel(false);
            }
            if (worker != null) {
                worker.interrupt();
            }
            actions.forEach(Thread::interrupt);
            if (!isReleased) {
                toldToStop.complete(null);
                cancelled.complete(null);
            }
        }
        stopped.countDown();
    }

    /** Runs an action on a new thread, for which the release waits. */
    synchronized void start(Runnable action) {
        Thread thread = new Action(action);
        thread.start();
        actions.add(thread);
    }

    final class Action extends Thread {
        private Action(Runnable action) {
            super(action, "gms stop action");
            setDaemon(true);
        }

        @Override
        public void run() {
            try {
                super.run();
            } finally {
                leaveActions();
            }
        }
    }

    private synchronized void leaveActions() {
        actions.remove(Thread.currentThread());
        notifyAll();
    }

    /** Waits for the actions while renewals go on, and then starts no more. An interrupt stays pending. */
    synchronized void awaitActions() {
        worker = null;
        // An action may close its own lock.
        leaveActions();
        boolean wasInterrupted = false;
        while (!actions.isEmpty()) {
            try {
                wait();
            } catch (InterruptedException e) {
                wasInterrupted = true;
            }
        }
        isReleased = true;
        if (wasInterrupted) {
            Thread.currentThread().interrupt();
        }
    }

    void end() {
        hasEnded = true;
        stop();
    }

    /** Has this thread interrupted when the turn is cancelled. Returns false if it is too late to start. */
    synchronized boolean begin() {
        worker = Thread.currentThread();
        return activeFor() > 0;
    }

    /** Returns whether the turn was intact. Work that ran short of time may be half done. */
    synchronized boolean release() {
        awaitActions();
        remaining();
        boolean wasIntact = !ranShort;
        end();
        return wasIntact;
    }

    boolean awaitStop(long timeout) throws InterruptedException {
        long until = Clock.now() + timeout;
        InterruptedException interrupt = null;
        try {
            // After a suspend, the watchdog ends this wait.
            for (long left; (left = Math.min(activeFor(), until - Clock.now())) > 0; ) {
                stopped.await(left, TimeUnit.MILLISECONDS);
            }
        } catch (InterruptedException e) {
            interrupt = e;
        }
        synchronized (this) {
            boolean isStopped = activeFor() == 0;
            if (isCancelled && worker == Thread.currentThread()) {
                // The work has got the message, and the turn's interrupt would only break its cleanup.
                Thread.interrupted();
            } else if (interrupt != null) {
                throw interrupt;
            }
            return isStopped;
        }
    }
}
