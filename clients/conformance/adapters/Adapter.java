import gms.client.Client;
import gms.client.Events;
import gms.client.GmsException;
import gms.client.LockTurn;
import gms.client.Member;
import gms.client.Options;
import gms.client.Settings;
import gms.client.Turn;
import java.io.BufferedReader;
import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;

/** Lets the conformance suite drive the Java client. Each instance is one job. */
public final class Adapter {
    private static final FileOutputStream OUT = new FileOutputStream(FileDescriptor.out);
    /** Stands for a log or security context, which work must inherit from its own caller. */
    private static final ThreadLocal<String> JOB = new InheritableThreadLocal<>();

    private final String id;
    private final Map<String, String> fields = new HashMap<>();
    private final Thread thread;
    /** A job with a grace period has a client of its own, and closing that cancels it. */
    private final Client own;
    private volatile Turn latest;
    /** Tells the work that runs now whether to fail. */
    private volatile CompletableFuture<Boolean> order = new CompletableFuture<>();

    private Adapter(Client client, Settings settings, String[] words) {
        id = words[1];
        for (String word : List.of(words).subList(2, words.length)) {
            fields.put(word.split("=", 2)[0], word.split("=", 2)[1]);
        }
        own = fields.containsKey("grace_ms") ? new Client(settings.grace(Duration.ofMillis(number("grace_ms")))) : null;
        thread = new Thread(() -> say(id, "ended", outcome(own == null ? client : own, words[0])));
    }

    public static void main(String[] arguments) throws IOException {
        // By default, each warning takes two lines.
        System.setProperty("java.util.logging.SimpleFormatter.format", "%5$s%n");
        Settings settings = new Settings().proof(!List.of(arguments).contains("--no-proof"));
        Client client = new Client(settings);
        say("ready locks shards events members watch serving options proof grace sessions secrets");
        Map<String, Adapter> jobs = new HashMap<>();
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = input.readLine()) != null; ) {
            String[] words = line.split(" ");
            Adapter job = jobs.get(words[1]);
            switch (words[0]) {
                case "finish", "fail" -> {
                    CompletableFuture<Boolean> current = job.order;
                    job.order = new CompletableFuture<>();
                    current.complete(words[0].equals("fail"));
                }
                case "cancel" -> job.cancel();
                case "check" -> say(job.id, "active", String.valueOf(job.latest != null && job.latest.isActive()));
                default -> {
                    jobs.put(words[1], new Adapter(client, settings, words));
                    jobs.get(words[1]).thread.start();
                }
            }
        }
        System.exit(0);
    }

    private void cancel() {
        if (own == null) {
            thread.interrupt();
        } else {
            new Thread(own::close).start();
        }
    }

    private String outcome(Client client, String verb) {
        try {
            run(client, verb, fields.get("name"));
            return "ok";
        } catch (InterruptedException e) {
            return "ok";
        } catch (IOException e) {
            return "failed";
        } catch (GmsException.LockTimeout e) {
            return "timeout";
        } catch (GmsException.TurnLost e) {
            return "lost";
        } catch (GmsException.Unavailable e) {
            return "unavailable";
        } catch (GmsException | IllegalArgumentException | IllegalStateException e) {
            System.err.println(e);
            return "refused " + orDash(e instanceof GmsException refusal ? refusal.code() : "");
        }
    }

    private void run(Client client, String verb, String name) throws IOException, InterruptedException {
        JOB.set(id);
        Options options = new Options();
        options = fields.containsKey("address") ? options.address(fields.get("address")) : options;
        options = fields.containsKey("priority") ? options.priority(number("priority")) : options;
        options = fields.containsKey("preempt_ms") ? options.preemptAfter(Duration.ofMillis(number("preempt_ms"))) : options;
        switch (verb) {
            case "role" -> client.role(name, options, this::work);
            case "shards" -> client.shards(name, number("count"), options, this::work);
            case "lock" -> {
                try (LockTurn turn = fields.containsKey("timeout_ms")
                        ? client.lock(name, Duration.ofMillis(number("timeout_ms"))) : client.lock(name)) {
                    work(fields.containsKey("nested") ? client.lock(name) : turn);
                }
            }
            case "members" -> say(id, "members", String.join(" ", client.members().stream().map(Member::name).toList()));
            case "watch" -> client.watchMembers(
                    members -> say(id, "members", String.join(" ", members.stream().map(Member::name).toList())));
            case "serving" -> client.watchServing(list -> {
                list.warning().ifPresent(why -> say(id, "warning", why));
                list.members().stream().filter(list::isQuiet).forEach(it -> say(id, "quiet", it.name()));
                list.members().forEach(it -> say(id, "address", it.name(), it.serviceAddr().orElse("-")));
                say(id, "members", String.join(" ", list.members().stream().map(Member::name).toList()));
            }, "service=" + name);
            case "owner" -> say(id, "owner", client.owner(name)
                    .map(role -> role.member() + " " + role.token() + " " + orDash(role.address())).orElse("- - -"));
            case "events" -> {
                try (Events events = client.events()) {
                    for (Events.Event event; (event = events.next()) != null; ) {
                        say(id, "event", event.kind(), event.field("role").orElse("-"));
                    }
                }
            }
            default -> throw new AssertionError("unknown command " + verb);
        }
    }

    private void work(Turn turn) throws IOException {
        CompletableFuture<Boolean> mine = order;
        String token = Long.toString(turn.token());
        latest = turn;
        say(JOB.get(), "started", turn.name(), token);
        if (fields.containsKey("quick")) {
            say(id, "stopped", turn.name(), token);
            return;
        }
        if (own != null) {
            turn.onCancel(() -> say(id, "cancelled", turn.name(), token));
        }
        boolean isBusy = fields.containsKey("busy");
        boolean isTold = false;
        while (!isTold && !mine.isDone()) {
            for (long began = System.nanoTime(); isBusy && System.nanoTime() - began < 1_000_000; ) {
                Thread.onSpinWait();
            }
            try {
                isTold = isBusy ? !turn.isActive() || Thread.interrupted() : turn.awaitStop(Duration.ofMillis(20));
            } catch (InterruptedException e) {
                isTold = true;
            }
        }
        if (isTold) {
            say(id, "told", turn.name(), token);
        }
        boolean fails = (!isTold || fields.containsKey("slow")) && mine.join();
        say(id, "stopped", turn.name(), token);
        if (fails) {
            throw new IOException("the work failed");
        }
    }

    private int number(String key) {
        return Integer.parseInt(fields.get(key));
    }

    private static String orDash(String word) {
        return word.isEmpty() ? "-" : word;
    }

    private static void say(String... words) {
        try {
            OUT.write(String.join(" ", words).concat("\n").getBytes(StandardCharsets.UTF_8));
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }
}
