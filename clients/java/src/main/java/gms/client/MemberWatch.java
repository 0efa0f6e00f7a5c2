package gms.client;

import com.google.gson.JsonObject;
import gms.client.GmsException.Unavailable;
import java.util.List;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;

/** Follows the member list through any outage, and hands out only current lists. */
final class MemberWatch {
    // A frozen member is noticed after this wait plus the client's timeout.
    private static final long WAIT = 2000;
    // Members before 0.1.6 can't wait for a change.
    private static final long POLL = 250;

    private JsonObject last = new JsonObject();

    void run(Client client, BooleanSupplier isClosed, Consumer<List<Member>> use) throws InterruptedException {
        List<Member> given = List.of();
        for (long pause = Claim.PAUSE_MIN; !isClosed.getAsBoolean(); ) {
            try {
                last = client.askAny(this::ask);
                pause = Claim.PAUSE_MIN;
            } catch (Unavailable e) {
                client.warnOfOutage(e, pause == Claim.PAUSE_MIN);
                Thread.sleep(Client.jitter(pause));
                pause = Math.min(2 * pause, Client.PAUSE_MAX);
                continue;
            }
            List<Member> members = Text.objects(last, "members").stream().map(Client::member).toList();
            if (members.equals(given)) {
                Thread.sleep(last.has("version") ? Claim.PAUSE_MIN : POLL);
            } else if (!isClosed.getAsBoolean()) {
                given = members;
                use.accept(members);
            }
        }
    }

    private JsonObject ask(Endpoint at) throws InterruptedException {
        String query = last.has("version") ? "?after=" + Client.encode(Text.string(last, "version")) + "&wait_ms=" + WAIT : "";
        JsonObject next;
        try {
            next = at.call("/v1/members" + query, null, WAIT + at.timeout);
        } catch (GmsException e) {
            if (e.status() != 404) {
                throw e;
            }
            next = at.call("/v1/view", null, at.timeout);
            next.remove("version");
            if (!Text.string(next, "state").equals("member") || Text.flag(next, "stale")) {
                throw new Unavailable(at.address + ": the member has no current list", "");
            }
        }
        if (Text.string(next, "cluster_id").equals(Text.string(last, "cluster_id"))
                && Text.number(next, "token", 0) < Text.number(last, "token", 0)) {
            throw new Unavailable(at.address + ": the member's list is older than the last one", "");
        }
        return next;
    }
}
