package gms.client;

import com.google.gson.JsonArray;
import com.google.gson.JsonObject;
import gms.client.GmsException.Unavailable;
import java.net.SocketTimeoutException;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReentrantLock;

/** A claim at one member, as docs/reference/clients.md describes it. Either {@code step} or the session renews it. */
final class Claim {
    static final long PAUSE_MIN = 10;
    // Long enough for a free name's offer. Short, because nobody can close a claim before its id arrives.
    private static final long OPEN_WAIT = 50;
    // Most locks are released sooner than this, which saves them a poll and a second connection.
    private static final long FIRST_POLL_DELAY = 50;
    // With a tiny member timeout, a slow answer is still better than none.
    private static final long TIMEOUT_MIN = 250;

    /** Each role's last turn stays here, so that a late answer can't revive it. */
    final Map<String, Grant> grants = new ConcurrentHashMap<>();
    final String id;
    final Endpoint at;
    final Session session;
    final long interval;
    /** Whether the last request timed out. */
    volatile boolean isSilent;
    /** Whether the work has failed before it was told to stop. */
    volatile boolean hasFailed;
    private final Client client;
    private final Endpoint.Route route;
    private final JsonObject request;
    private final String path;
    /** The secrets of the turns and offers that were not given back, by their names. */
    private final Map<JsonObject, String> secrets = new ConcurrentHashMap<>();
    /** The names of the shards for the next release. */
    private final Queue<JsonObject> returned = new ConcurrentLinkedQueue<>();
    private final Lock returning = new ReentrantLock();
    private final long joinsAt;
    private JsonObject state;
    private List<JsonObject> listed;
    private long renewAt;
    private long pollAt = Long.MIN_VALUE;

    Claim(Client client, Endpoint at, Endpoint.Route route, JsonObject request, JsonObject state) {
        this.client = client;
        this.route = route;
        this.at = at;
        this.request = request;
        this.state = state;
        listed = Text.objects(state, "turns");
        listed.forEach(this::noteSecret);
        session = at.session(route);
        id = Text.string(state, "id");
        path = "/v1/claims/" + Client.encode(id);
        interval = Text.number(state, "renew_within_ms", 0);
        // Most locks are gone before joining would pay.
        joinsAt = request.has("lock") ? Clock.now() + interval : Long.MIN_VALUE;
        // Renewing at once also loads the code that a takeover needs.
        renewAt = Clock.now();
    }

    static Claim open(Client client, Endpoint at, JsonObject request) throws InterruptedException {
        long wait = request.has("try") ? at.memberTimeout() / 2 : OPEN_WAIT;
        JsonObject body = request.deepCopy();
        body.addProperty("wait_ms", OPEN_WAIT);
        String proof = null;
        // A restarted member has forgotten the proof, so the second attempt sends a new one.
        for (int attempt = 0; attempt < 2; attempt++) {
            proof = client.wantsProof && at.socket != null ? Proof.id(at, proof) : null;
            body.addProperty("proof", proof);
            try {
                var route = new Endpoint.Route();
                return new Claim(client, at, route, request, at.call("/v1/claims", body, wait + at.timeout, route));
            } catch (GmsException e) {
                if (e.status() == 404) {
                    throw new GmsException(at.address + " serves no clients; is this a member?", 404, "");
                } else if (e.status() != 410) {
                    throw e;
                }
            }
        }
        throw new Unavailable(at.address + ": the member dropped the new claim", "");
    }

    /** Renews or waits for news, and returns the turns that have begun. If it throws, the claim is of no use. */
    List<Grant> step() throws InterruptedException {
        boolean hasOffer = hasOffer();
        long sent = Clock.now();
        if (sent < pollAt) {
            Thread.sleep(pollAt - sent);
            return List.of();
        }
        long version = Text.number(state, "version", 0);
        long wait = hasOffer ? 0 : Math.max(0, renewAt - sent);
        JsonObject answer;
        try {
            answer = wait == 0 ? call("/renew", turns(named()), 0) : call("?after=" + version + "&wait_ms=" + wait, null, wait);
        } catch (GmsException e) {
            survive(e);
            Thread.sleep(Math.max(PAUSE_MIN, interval / 10));
            return List.of();
        }
        isSilent = false;
        List<Grant> begun = apply(answer, sent, wait == 0);
        // Neither an offer that gets no time nor a proxy that answers early may cause a busy loop.
        if (Text.number(state, "version", 0) <= version && begun.isEmpty() && (hasOffer || Clock.now() - sent < wait / 2)) {
            Thread.sleep(PAUSE_MIN);
        }
        return begun;
    }

    /** Returns whether the session should renew this claim from now on. */
    boolean shouldJoin() {
        return Clock.now() > joinsAt && untilRenewal() > 0 && !hasOffer() && session.isWorthJoining();
    }

    /** Returns the offers and the running turns. */
    JsonArray named() {
        JsonArray named = new JsonArray();
        for (JsonObject turn : listed) {
            if (wants(turn)) {
                named.add(name(turn));
            }
        }
        return named;
    }

    boolean lacksTime() {
        for (JsonObject turn : listed) {
            if (!hasTime(turn) && wants(turn)) {
                return true;
            }
        }
        return false;
    }

    /** Takes in an answer. Time counts from before the request, and only a renewal gives any (cl-1). */
    List<Grant> apply(JsonObject answer, long sent, boolean isRenewal) {
        listed = Text.objects(answer, "turns");
        state = answer;
        List<Grant> begun = new ArrayList<>();
        Set<Grant> missing = new HashSet<>(grants.values());
        for (JsonObject turn : listed) {
            noteSecret(turn);
            long validFor = isRenewal ? Text.number(turn, "valid_for_ms", -1) : -1;
            long deadline = sent + validFor - Clock.ERROR;
            if (validFor >= 0 && isOffer(turn)) {
                Grant grant = new Grant(Text.string(turn, "role"), Text.number(turn, "token", 0),
                        (int) Text.number(turn, "shard", -1), deadline, interval / 2);
                grants.put(grant.role, grant);
                begun.add(grant);
            }
            Grant grant = grantOf(turn);
            if (grant != null) {
                missing.remove(grant);
                grant.extend(deadline);
                grant.handoverAsked |= Text.flag(turn, "handover_asked");
                // Nobody continues the work of a lock, so its holder finishes.
                if (grant.handoverAsked && !request.has("lock")) {
                    grant.askToStop(client.grace);
                }
            }
        }
        missing.forEach(Grant::end);
        if (isRenewal) {
            planRenewal(sent);
        }
        if (!begun.isEmpty() && request.has("lock")) {
            pollAt = Math.min(renewAt, sent + FIRST_POLL_DELAY);
        }
        return begun;
    }

    /** Gives more time to the turns that got some when the session last showed this claim. */
    void extend(long deadline) {
        for (JsonObject turn : listed) {
            Grant grant = grantOf(turn);
            if (grant != null && hasTime(turn)) {
                grant.extend(deadline);
            }
        }
    }

    /** Sets the time of the next renewal, given that of the last. */
    void planRenewal(long last) {
        long pause = interval;
        for (Grant grant : grants.values()) {
            long left = grant.remaining();
            pause = left > 0 ? Math.min(pause, (left - interval / 2) / 2) : pause;
        }
        renewAt = Math.min(last + interval, Clock.now() + Math.max(pause, PAUSE_MIN));
        grants.values().forEach(grant -> grant.renewAt = renewAt);
    }

    void renewNext() {
        renewAt = Clock.now();
    }

    long untilRenewal() {
        return renewAt - Clock.now();
    }

    long timeout() {
        return Math.max(interval, TIMEOUT_MIN);
    }

    /** Returns if the claim should go on after a failed request. */
    void survive(GmsException error) {
        isSilent = error.getCause() instanceof SocketTimeoutException;
        if (error.status() == 410) {
            // A lock's holder gets an exception instead.
            boolean warns = hasTurn() && !request.has("lock");
            grants.values().forEach(Grant::end);
            var dropped = new Unavailable(at.address + ": the member has dropped the claim", error.code());
            if (warns) {
                client.warnOfOutage(dropped, true);
            }
            throw dropped;
        } else if (!hasTurn() || !(error instanceof Unavailable || error.code().isEmpty())) {
            throw error;
        }
        // Only this member can extend running turns, so stay until their time is up.
        renewNext();
    }

    /** Returns whether the one turn of a role's or lock's claim is over. */
    boolean isSpent() {
        return !request.has("shards") && !grants.isEmpty() && !hasTurn();
    }

    boolean hasTurn() {
        return grants.values().stream().anyMatch(grant -> grant.remaining() > 0);
    }

    /** Returns why this claim gets no turn, or null. */
    Unavailable obstacle() {
        String code = Text.string(state, "obstacle");
        if (!listed.isEmpty() || code.isEmpty() && !request.has("try")) {
            return null;
        }
        String detail = code.isEmpty() ? "the member took its offer back" : code + ": " + Text.string(state, "obstacle_detail");
        return new Unavailable(at.address + ": " + detail, code);
    }

    /**
     * Releases a shard, together with all that stop while an earlier release is under way. Each release makes the
     * member list all turns again, so single ones would cost their square.
     */
    void returnShard(Grant grant) {
        returned.add(name(grant.role, grant.token));
        returning.lock();
        try {
            List<JsonObject> names = new ArrayList<>();
            for (JsonObject name = returned.poll(); name != null; name = returned.poll()) {
                names.add(name);
            }
            if (!names.isEmpty()) {
                giveBack(names);
            }
        } finally {
            returning.unlock();
        }
    }

    /** Releases the named turns, or closes the claim if that is null. The work must have stopped (cl-3). */
    void giveBack(List<JsonObject> names) {
        JsonArray stopped = new JsonArray();
        for (JsonObject name : names == null ? secrets.keySet() : names) {
            String secret = secrets.remove(name);
            if (secret != null) {
                JsonObject turn = name.deepCopy();
                turn.addProperty("secret", secret);
                stopped.add(turn);
            }
        }
        try {
            if (hasFailed && !isSilent && request.has("role")) {
                reportFailure();
            }
            if (!isTakenBack(names) && !stopped.isEmpty()) {
                client.releases.send(stopped, Clock.now() + 5 * interval);
            }
        } catch (InterruptedException e) {
            Client.LOG.log(System.Logger.Level.DEBUG, "could not give a turn back, so it will expire", e);
        }
    }

    /** Without this, the cluster would take the role as finished, and not miss it. */
    private void reportFailure() throws InterruptedException {
        try {
            call("/report", Text.parse("{\"failing\": true}"), 0);
        } catch (GmsException e) {
            Client.LOG.log(System.Logger.Level.DEBUG, "could not report failed work", e);
        }
    }

    private boolean isTakenBack(List<JsonObject> names) throws InterruptedException {
        JsonObject body = new JsonObject();
        if (names != null) {
            JsonArray named = new JsonArray();
            names.forEach(named::add);
            body = turns(named);
        }
        try {
            return !Text.flag(call(names == null ? "/close" : "/release", body, interval), "unknown_claim");
        } catch (GmsException e) {
            Client.LOG.log(System.Logger.Level.DEBUG, "could not give a turn back to its member", e);
            return false;
        }
    }

    private JsonObject call(String suffix, JsonObject body, long wait) throws InterruptedException {
        return at.call(path + suffix, body, wait + timeout(), route);
    }

    private void noteSecret(JsonObject turn) {
        String secret = Text.string(turn, "secret");
        if (!secret.isEmpty() && isOffer(turn)) {
            secrets.put(name(turn), secret);
        }
    }

    boolean hasOffer() {
        return listed.stream().anyMatch(this::isOffer);
    }

    private boolean wants(JsonObject turn) {
        Grant grant = grantOf(turn);
        return grant != null ? grant.remaining() > 0 : isOffer(turn);
    }

    private boolean isOffer(JsonObject turn) {
        Grant last = grants.get(Text.string(turn, "role"));
        return request.has("shards") ? last == null || Text.number(turn, "token", 0) > last.token : grants.isEmpty();
    }

    private Grant grantOf(JsonObject turn) {
        Grant last = grants.get(Text.string(turn, "role"));
        return last != null && last.token == Text.number(turn, "token", 0) ? last : null;
    }

    private static boolean hasTime(JsonObject turn) {
        return Text.number(turn, "valid_for_ms", -1) >= 0;
    }

    private static JsonObject name(JsonObject turn) {
        return name(Text.string(turn, "role"), Text.number(turn, "token", 0));
    }

    private static JsonObject name(String role, long token) {
        JsonObject name = new JsonObject();
        name.addProperty("role", role);
        name.addProperty("token", token);
        return name;
    }

    static JsonObject turns(JsonArray turns) {
        JsonObject body = new JsonObject();
        body.add("turns", turns);
        return body;
    }
}
