package gms.client;

import com.google.gson.JsonObject;
import java.util.List;
import java.util.Objects;
import java.util.Optional;

/** Members, and how they look to the member that answered. */
public final class MemberList {
    private final List<Member> members;
    private final List<String> quietIds;
    private final String warning;

    MemberList(JsonObject answer) {
        List<JsonObject> all = Text.objects(answer, "members");
        members = all.stream().map(Client::member).toList();
        quietIds = all.stream().filter(it -> Text.flag(it, "quiet")).map(it -> Text.string(it, "id")).toList();
        warning = Text.string(answer, "warning");
    }

    /** Returns the members. */
    public List<Member> members() {
        return members;
    }

    /** Returns whether this member's heartbeats are overdue: an early warning that its host may be lost. */
    public boolean isQuiet(Member member) {
        return quietIds.contains(member.id());
    }

    /** Says why the list is only a best guess, for your log. Use the list anyway. */
    public Optional<String> warning() {
        return warning.isEmpty() ? Optional.empty() : Optional.of(warning);
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof MemberList it
                && members.equals(it.members) && quietIds.equals(it.quietIds) && warning.equals(it.warning);
    }

    @Override
    public int hashCode() {
        return Objects.hash(members, quietIds, warning);
    }
}
