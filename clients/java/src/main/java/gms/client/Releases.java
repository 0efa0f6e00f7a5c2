package gms.client;

import com.google.gson.JsonArray;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;

/** Tells any member of stopped turns that their own member could not take back. */
final class Releases {
    private record Release(JsonArray turns, long expires, CountDownLatch tried) {}

    private static final long RETRY = 50;
    // Enough for a working member to take a release.
    private static final long WAIT = 500;

    private final Client client;
    // The monitor guards the rest.
    private final List<Release> pending = new ArrayList<>();
    private boolean isSending;

    Releases(Client client) {
        this.client = client;
    }

    /** Keeps trying until the turns expire. It waits for the first attempt, because the program may exit next. */
    void send(JsonArray turns, long expires) throws InterruptedException {
        Release release = new Release(turns, expires, new CountDownLatch(1));
        synchronized (this) {
            pending.add(release);
            if (!isSending) {
                Clock.daemon("releases", this::run).start();
                isSending = true;
            }
        }
        release.tried.await(WAIT, TimeUnit.MILLISECONDS);
    }

    private void run() {
        for (List<Release> batch = new ArrayList<>(); refill(batch); ) {
            try {
                boolean isSettled = offer(batch);
                batch.forEach(release -> release.tried.countDown());
                batch.removeIf(release -> isSettled || Clock.now() > release.expires);
                Thread.sleep(isSettled ? 0 : RETRY);
            } catch (InterruptedException e) {
                batch.clear();
            }
        }
    }

    private synchronized boolean refill(List<Release> batch) {
        batch.addAll(pending);
        pending.clear();
        isSending = !batch.isEmpty();
        return isSending;
    }

    /** Returns whether one member took the turns, or all refused them for good. */
    private boolean offer(List<Release> batch) throws InterruptedException {
        JsonArray turns = new JsonArray();
        batch.forEach(release -> turns.addAll(release.turns));
        boolean isSettled = true;
        for (Endpoint at : client.byHealth(null)) {
            try {
                at.call("/v1/releases", Claim.turns(turns), at.timeout);
                return true;
            } catch (GmsException e) {
                isSettled &= !(e instanceof GmsException.Unavailable);
            }
        }
        return isSettled;
    }
}
