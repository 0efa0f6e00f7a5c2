package gms.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assumptions.assumeTrue;

import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.api.io.TempDir;

/** What the conformance suite can't reach. The member here gives every claim a turn of an hour. */
@Timeout(60)
class ClientTest {
    private final AtomicInteger closes = new AtomicInteger();
    private HttpServer member;
    private Client client;

    @BeforeEach
    void start() throws IOException {
        member = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
        member.createContext("/", exchange -> {
            closes.addAndGet(exchange.getRequestURI().getPath().endsWith("/close") ? 1 : 0);
            exchange.getResponseHeaders().add("Connection", "close");
            // A length of 0 asks for chunks, as a proxy may send them.
            exchange.sendResponseHeaders(200, 0);
            exchange.getResponseBody().write("""
                    {"id": "c", "version": 1, "renew_within_ms": 900000,
                     "turns": [{"role": "x", "token": 1, "valid_for_ms": 3600000}]}""".getBytes(StandardCharsets.UTF_8));
            exchange.close();
        });
        member.start();
        client = new Client(new Settings().at("127.0.0.1:" + member.getAddress().getPort()));
    }

    @AfterEach
    void stop() {
        client.close();
        member.stop(0);
    }

    @Test
    void aServiceHasItsHostsAddressAndItsOwnPort() {
        Member web = new Member("h1", "1", "[fd00::1]:7790", "alive", false, Map.of("port", "8080"));
        assertEquals("[fd00::1]:8080", web.serviceAddr().orElseThrow());
        // A record pattern names every component, so their number must stay.
        assertEquals(6, Member.class.getRecordComponents().length);
    }

    @Test
    void anErrorInTheWorkLetsTheRoleExpireAndReachesTheCaller() {
        Error error = new StackOverflowError();
        assertSame(error, assertThrows(Error.class, () -> client.role("x", turn -> {
            throw error;
        })));
        assertEquals(0, closes.get());
    }

    @Test
    void anExceptionInTheWorkReleasesTheRoleAndReachesTheCaller() {
        assertThrows(IOException.class, () -> client.role("x", turn -> {
            throw new IOException();
        }));
        assertEquals(1, closes.get());
    }

    @Test
    void anAsyncRoleFailsWithTheExceptionOfItsWorkAfterTheRelease() {
        IOException failure = new IOException();
        var role = client.roleAsync("x", new Options(), turn -> {
            throw failure;
        });
        assertSame(failure, assertThrows(ExecutionException.class, role::get).getCause());
        assertEquals(1, closes.get());
    }

    @Test
    void onlyABlockingRoleKeepsTheJvmAlive() {
        Client.Work<IOException> work = turn -> {
            throw new IOException("daemon: " + Thread.currentThread().isDaemon());
        };
        assertEquals("daemon: false", assertThrows(IOException.class, () -> client.role("x", work)).getMessage());
        var role = client.roleAsync("x", new Options(), work);
        assertEquals("daemon: true", assertThrows(ExecutionException.class, role::get).getCause().getMessage());
    }

    @Test
    void aHolderMayAskAgainWithATimeout() throws InterruptedException {
        try (LockTurn first = client.lock("x")) {
            try (LockTurn second = client.lock("x", ChronoUnit.FOREVER.getDuration())) {
                assertEquals(first.name(), second.name());
            }
        }
    }

    @Test
    void cancellingAnAsyncRoleStopsItsWork() throws InterruptedException {
        CountDownLatch started = new CountDownLatch(1);
        CountDownLatch stopped = new CountDownLatch(1);
        var role = client.roleAsync("x", new Options(), turn -> {
            started.countDown();
            turn.awaitStop(Duration.ofHours(1));
            stopped.countDown();
        });
        started.await();
        role.cancel(false);
        stopped.await();
        client.close();
        assertEquals(1, closes.get());
    }

    @Test
    void awaitKeepsTheTurnUntilTheTaskHasEnded() throws Exception {
        FutureTask<Integer> step = new FutureTask<>(() -> {
            Thread.sleep(200); // Gives an early close the chance to show.
            return closes.get();
        });
        AtomicInteger closesInStep = new AtomicInteger(-1);
        client.role("x", turn -> {
            client.close();
            new Thread(step).start();
            closesInStep.set(turn.await(step));
            assertTrue(Thread.interrupted());
        });
        assertEquals(0, closesInStep.get());
        assertEquals(1, closes.get());
    }

    @Test
    void aTurnIsInactiveBeforeItsWorkIsInterrupted() throws InterruptedException {
        Grant grant = new Grant("x", 1, -1, Clock.now() + 3_600_000, 0);
        List<Long> activeFor = new ArrayList<>();
        Thread worker = new Thread(grant::begin) {
            @Override
            public void interrupt() {
                activeFor.add(grant.activeFor());
            }
        };
        worker.start();
        worker.join();
        grant.stop();
        assertEquals(List.of(0L), activeFor);
    }

    @Test
    void closingTheClientFromItsWorkInterruptsTheWork() throws InterruptedException {
        client.role("x", turn -> {
            client.close();
            new CountDownLatch(1).await();
        });
        assertEquals(1, closes.get());
        assertThrows(IllegalStateException.class, () -> client.lock("x"));
    }

    @Test
    void anInterruptedThreadReleasesItsLockOnceAndStaysInterrupted() throws InterruptedException {
        LockTurn turn = client.lock("x");
        Thread.currentThread().interrupt();
        turn.close();
        turn.close();
        assertTrue(Thread.interrupted());
        assertEquals(1, closes.get());
        assertFalse(turn.isActive());
    }

    @Test
    void theLockOfAThreadThatEndedExpiresUnreleased() throws Exception {
        FutureTask<LockTurn> taken = new FutureTask<>(() -> client.lock("x"));
        new Thread(taken).start();
        assertTrue(taken.get().awaitStop(Duration.ofSeconds(30)));
        assertThrows(GmsException.TurnLost.class, taken.get()::close);
        assertEquals(0, closes.get());
    }

    @Test
    void aForgottenLockExpiresUnreleased() throws InterruptedException {
        CountDownLatch stopped = new CountDownLatch(1);
        client.lock("x").onStop(stopped::countDown);
        while (!stopped.await(100, TimeUnit.MILLISECONDS)) {
            System.gc();
        }
        client.close();
        assertEquals(0, closes.get());
    }

    @Test
    void aClaimOutlivesTheNameOfItsMember() throws IOException, InterruptedException {
        Path hosts = Files.writeString(Path.of(System.getProperty("jdk.net.hosts.file")), "127.0.0.1 member.invalid\n");
        client = new Client(new Settings().at("member.invalid:" + member.getAddress().getPort()));
        client.role("x", turn -> {
            Files.writeString(hosts, "");
            client.close();
        });
        assertEquals(1, closes.get());
    }

    @Test
    void anExpiredTurnStaysExpired() {
        Grant grant = new Grant("x", 1, -1, Clock.now() - 1, 0);
        grant.extend(Clock.now() + 60_000);
        assertEquals(0, grant.remaining());
    }

    @Test
    void theClockIsTheOneThatCountsSuspend() throws IOException {
        Path file = Path.of("/proc/uptime");
        assumeTrue(Files.exists(file), "skipped without /proc/uptime");
        long before = Clock.now();
        double uptime = Double.parseDouble(Files.readString(file).split(" ")[0]) * 1000;
        assertTrue(before - Clock.ERROR <= uptime && uptime <= Clock.now() + 1000);
    }

    @Test
    void badInputGetsAClearError() {
        Map.<String, Executable>of(
                "is empty", () -> new Client(new Settings().at(" , ")),
                "\"unix:\" is not", () -> new Client(new Settings().at("unix:")),
                "\"host\" is not", () -> new Client(new Settings().at("host")),
                "\"ftp://h:1\" is not", () -> new Client(new Settings().at("ftp://h:1")),
                "one line", () -> new Client(new Settings().at("h:1").secret("a\nb")),
                "certificate from pom.xml", () -> new Client(new Settings().at("https://h:1").caFile(Path.of("pom.xml"))),
                "surrogate", () -> client.lock("\ud800"),
                "negative", () -> client.lock("x", Duration.ofSeconds(-1)),
                "at least 1, not 0", () -> client.shards("x", 0, turn -> {})
        ).forEach((want, call) -> {
            String message = assertThrows(IllegalArgumentException.class, call).getMessage();
            assertTrue(message.contains(want), message);
        });
    }

    @Test
    void aHostNameMayHaveAnUnderscore() {
        for (String address : List.of("gms_1:7780", "https://gms_1.shop_default:7780/gms", "[::1]:7780")) {
            assertEquals(address, new Endpoint(address, null, null, 1000).address);
        }
        for (String address : List.of("gms_1", "gms_1:0", "gms_1:65536", ":7780", "::1:7780", "me@gms_1:7780")) {
            assertThrows(IllegalArgumentException.class, () -> new Endpoint(address, null, null, 1000));
        }
    }

    @Test
    void textIsReadAsTheProgramReadsIt(@TempDir Path folder) throws IOException {
        assertEquals(List.of("unix:/my run/s", "a:1", "b:2"), Text.addresses("unix:/my run/s a:1;b:2,\n"));
        for (var charset : List.of(StandardCharsets.UTF_8, StandardCharsets.UTF_16LE, StandardCharsets.UTF_16BE)) {
            assertEquals("pw", Text.read(Files.writeString(folder.resolve("secret"), "\ufeff pw\r\n", charset)));
        }
        assertEquals("a\\u000a\\u202e", Text.escape("a\n\u202e"));
        assertNull(Text.parse("<html>"));
        assertEquals(0xcbf43926L % 1000, Client.shardOf("123456789", 1000));
    }
}
