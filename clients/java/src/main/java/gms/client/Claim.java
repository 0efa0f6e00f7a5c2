package gms.client;

import com.google.gson.JsonArray;
import com.google.gson.JsonObject;
import gms.client.GmsException.Unavailable;
import java.net.SocketTimeoutException;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/** A claim at one member, as docs/reference/clients.md describes it. One thread calls {@code step}. */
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
    final long interval;
    /** Whether the last request timed out. */
    volatile boolean isSilent;
    private final Endpoint at;
    private final Endpoint.Route route;
    private final JsonObject request;
    private final String path;
    private final long grace;
    private JsonObject state;
    private List<JsonObject> listed;
    private long renewAt;
    private long pollAt = Long.MIN_VALUE;

    Claim(Endpoint at, Endpoint.Route route, JsonObject request, JsonObject state, long grace) {
        this.grace = grace;
        this.route = route;
        this.at = at;
        this.request = request;
        this.state = state;
        listed = Text.objects(state, "turns");
        path = "/v1/claims/" + Client.encode(Text.string(state, "id"));
        interval = Text.number(state, "renew_within_ms", 0);
        // Renewing at once also loads the code that a takeover needs.
        renewAt = Clock.now();
    }

    static Claim open(Endpoint at, JsonObject request, boolean wantsProof, long grace) throws InterruptedException {
        long wait = request.has("try") ? at.memberTimeout() / 2 : OPEN_WAIT;
        JsonObject body = request.deepCopy();
        body.addProperty("wait_ms", OPEN_WAIT);
        String proof = null;
        // A restarted member has forgotten the proof, so the second attempt sends a new one.
        for (int attempt = 0; attempt < 2; attempt++) {
            proof = wantsProof && at.socket != null ? Proof.id(at, proof) : null;
            body.addProperty("proof", proof);
            try {
                var route = new Endpoint.Route();
                return new Claim(at, route, request, at.call("/v1/claims", body, wait + at.timeout, route), grace);
            } catch (GmsException e) {
                if (e.status() == 404) {
                    throw new GmsException(at.address + " serves no clients; is it an older release?", 404, "");
                } else if (e.status() != 410) {
                    throw e;
                }
            }
        }
        throw new Unavailable(at.address + ": the member dropped the new claim", "");
    }

    /** Renews or waits for news, and returns the turns that have begun. If it throws, the claim is of no use. */
    List<Grant> step() throws InterruptedException {
        List<JsonObject> named = new ArrayList<>();
        boolean hasOffer = false;
        for (JsonObject turn : listed) {
            Grant grant = grantOf(turn);
            hasOffer |= isOffer(turn);
            if (isOffer(turn) || grant != null && grant.remaining() > 0) {
                named.add(name(Text.string(turn, "role"), Text.number(turn, "token", 0)));
            }
        }
        long sent = Clock.now();
        if (sent < pollAt) {
            Thread.sleep(pollAt - sent);
            return List.of();
        }
        long version = Text.number(state, "version", 0);
        long wait = hasOffer ? 0 : Math.max(0, renewAt - sent);
        JsonObject answer;
        try {
            answer = wait == 0 ? call("/renew", turns(named), 0) : call("?after=" + version + "&wait_ms=" + wait, null, wait);
        } catch (GmsException e) {
            survive(e);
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

    /** Takes in an answer. Time counts from before the request, and only a renewal gives any (cl-1). */
    List<Grant> apply(JsonObject answer, long sent, boolean isRenewal) {
        listed = Text.objects(answer, "turns");
        state = answer;
        List<Grant> begun = new ArrayList<>();
        Set<Grant> missing = new HashSet<>(grants.values());
        long pause = interval;
        for (JsonObject turn : listed) {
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
                    grant.askToStop(grace);
                }
                long left = grant.remaining();
                pause = left > 0 ? Math.min(pause, (left - interval / 2) / 2) : pause;
            }
        }
        missing.forEach(Grant::end);
        if (isRenewal) {
            renewAt = Math.min(sent + interval, Clock.now() + Math.max(pause, PAUSE_MIN));
            grants.values().forEach(grant -> grant.renewAt = renewAt);
        }
        if (!begun.isEmpty() && request.has("lock")) {
            pollAt = Math.min(renewAt, sent + FIRST_POLL_DELAY);
        }
        return begun;
    }

    /** Returns if the claim should go on after a failed request. */
    private void survive(GmsException error) throws InterruptedException {
        isSilent = error.getCause() instanceof SocketTimeoutException;
        if (error.status() == 410) {
            grants.values().forEach(Grant::end);
            throw new Unavailable(at.address + ": the member has dropped the claim", error.code());
        } else if (!hasTurn() || !(error instanceof Unavailable || error.code().isEmpty())) {
            throw error;
        }
        // Only this member can extend running turns, so stay until their time is up.
        renewAt = Clock.now();
        Thread.sleep(Math.max(PAUSE_MIN, interval / 10));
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

    /** Releases a turn, or closes the claim if that is null. The work must have stopped (cl-3). */
    void giveBack(Grant grant) {
        try {
            call(grant == null ? "/close" : "/release",
                    grant == null ? new JsonObject() : turns(List.of(name(grant.role, grant.token))), interval);
        } catch (GmsException | InterruptedException e) {
            Client.LOG.log(System.Logger.Level.DEBUG, "could not give a turn back, so it will expire", e);
        }
    }

    private JsonObject call(String suffix, JsonObject body, long wait) throws InterruptedException {
        return at.call(path + suffix, body, wait + Math.max(interval, TIMEOUT_MIN), route);
    }

    private boolean isOffer(JsonObject turn) {
        Grant last = grants.get(Text.string(turn, "role"));
        return request.has("shards") ? last == null || Text.number(turn, "token", 0) > last.token : grants.isEmpty();
    }

    private Grant grantOf(JsonObject turn) {
        Grant last = grants.get(Text.string(turn, "role"));
        return last != null && last.token == Text.number(turn, "token", 0) ? last : null;
    }

    private static JsonObject name(String role, long token) {
        JsonObject name = new JsonObject();
        name.addProperty("role", role);
        name.addProperty("token", token);
        return name;
    }

    private static JsonObject turns(List<JsonObject> names) {
        JsonArray turns = new JsonArray();
        names.forEach(turns::add);
        JsonObject body = new JsonObject();
        body.add("turns", turns);
        return body;
    }
}
