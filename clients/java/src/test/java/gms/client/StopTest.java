package gms.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.time.Duration;
import java.util.Set;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Java's own ways to stop: interrupts, executors, channels, shutdown hooks and stop actions. */
@Timeout(60)
class StopTest {
    private static final Duration HOUR = Duration.ofHours(1);
    private final AtomicInteger givenBack = new AtomicInteger();
    private final AtomicInteger givenBackInStep = new AtomicInteger(-1);
    private final ExecutorService pool = Executors.newCachedThreadPool();
    private volatile boolean moves;
    private volatile boolean isHeld;
    private HttpServer member;
    private Client client;

    @BeforeEach
    void start() throws IOException {
        member = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
        member.createContext("/", exchange -> {
            String path = exchange.getRequestURI().getPath();
            givenBack.addAndGet(path.endsWith("/close") || path.endsWith("/release") ? 1 : 0);
            boolean refuses = isHeld && path.endsWith("/claims");
            exchange.getResponseHeaders().add("Connection", "close");
            exchange.sendResponseHeaders(refuses ? 409 : 200, 0);
            exchange.getResponseBody().write((refuses ? "{\"code\": \"held\", \"detail\": \"held\"}" : """
                    {"id": "c", "version": 1, "renew_within_ms": 900000, "timing": {"member_timeout_ms": 5000},
                     "turns": [{"role": "x", "token": 1, "valid_for_ms": 3600000, "handover_asked": %b}]}"""
                    .formatted(moves)).getBytes(StandardCharsets.UTF_8));
            exchange.close();
        });
        member.start();
    }

    @AfterEach
    void stop() {
        if (client != null) {
            client.close();
        }
        member.stop(0);
        pool.shutdownNow();
    }

    private void connect(Duration grace) {
        client = new Client(new Settings().at("127.0.0.1:" + member.getAddress().getPort()).grace(grace));
    }

    @Test
    void anExecutorMayCloseEachLock() throws Exception {
        connect(Duration.ZERO);
        // This member grants every claim, so the second call returns while the first turn is open.
        LockTurn first = client.lock("x");
        LockTurn second = client.lock("x");
        pool.submit(first::close).get();
        assertTrue(second.isActive());
        pool.submit(second::close).get();
    }

    private void slowStep() {
        try {
            Thread.sleep(200); // Gives an early release the chance to show.
            givenBackInStep.set(givenBack.get());
        } catch (InterruptedException e) {
            givenBackInStep.set(-2);
        }
    }

    @Test
    void aHandoverLeavesASharedChannelAndAnExecutorsTaskAlone(@TempDir Path folder) throws Exception {
        connect(HOUR);
        try (FileChannel shared = FileChannel.open(folder.resolve("log"), StandardOpenOption.CREATE, StandardOpenOption.WRITE)) {
            client.shards("x", 1, turn -> {
                moves = true;
                while (turn.isActive()) {
                    Thread.yield();
                }
                client.close();
                shared.write(ByteBuffer.allocate(1));
                pool.submit(this::slowStep).get();
            });
            assertEquals(1, shared.size());
        }
        assertEquals(0, givenBackInStep.get());
    }

    @Test
    void theEndOfTheGracePeriodInterruptsTheWorkAndItsStopAction() throws InterruptedException {
        connect(Duration.ofMillis(500));
        CountDownLatch never = new CountDownLatch(1);
        AtomicInteger interrupts = new AtomicInteger();
        Runnable hang = () -> {
            assertThrows(InterruptedException.class, never::await);
            interrupts.incrementAndGet();
        };
        client.role("x", turn -> {
            turn.onStop(hang);
            client.close();
            hang.run();
        });
        assertEquals(2, interrupts.get());
    }

    @Test
    void aShutdownHookWaitsForTheHolderOfALock() throws Exception {
        connect(HOUR);
        Future<Integer> hook;
        try (LockTurn turn = client.lock("x")) {
            hook = pool.submit(() -> {
                client.close();
                return givenBack.get();
            });
            assertTrue(turn.awaitStop(HOUR));
            slowStep();
        }
        assertEquals(1, hook.get());
    }

    @Test
    void theHolderOfALockMayCloseTheClient() throws InterruptedException {
        connect(HOUR);
        try (LockTurn turn = client.lock("x")) {
            client.close();
            assertFalse(turn.isActive());
        }
    }

    @Test
    void theReleaseOfARoleWaitsForAStopAction() throws InterruptedException {
        connect(Duration.ZERO);
        client.role("x", turn -> {
            turn.onStop(() -> {
                slowStep();
                client.close();
            });
            moves = true;
            turn.awaitStop(HOUR);
        });
        assertEquals(0, givenBackInStep.get());
        assertEquals(1, givenBack.get());
    }

    @Test
    void theReleaseOfALockWaitsForAStopAction() throws InterruptedException {
        connect(Duration.ZERO);
        try (LockTurn turn = client.lock("x")) {
            turn.onCancel(this::slowStep);
            client.close();
        }
        assertEquals(0, givenBackInStep.get());
        assertEquals(1, givenBack.get());
    }

    @Test
    void aStopActionMayCloseItsLock() throws InterruptedException {
        connect(Duration.ZERO);
        LockTurn turn = client.lock("x");
        CountDownLatch closed = new CountDownLatch(1);
        turn.onStop(() -> {
            turn.close();
            closed.countDown();
        });
        client.close();
        closed.await();
        assertEquals(1, givenBack.get());
    }

    @Test
    void tryLockRunsItsWorkOnlyUnderTheLock() throws InterruptedException {
        connect(Duration.ZERO);
        AtomicInteger runs = new AtomicInteger();
        assertTrue(client.tryLock("x", turn -> runs.addAndGet(turn.isActive() ? 1 : 10)));
        isHeld = true;
        assertFalse(client.tryLock("x", turn -> runs.incrementAndGet()));
        assertEquals(1, runs.get());
        assertEquals(1, givenBack.get());
    }

    @Test
    void theWarmUpLeavesNothingToWatch() throws ReflectiveOperationException {
        connect(HOUR);
        var field = Watchdog.class.getDeclaredField("WATCHED");
        field.setAccessible(true);
        Set<?> watched = (Set<?>) field.get(null);
        Set<?> before = Set.copyOf(watched);
        new Candidacy(client, "x", Text.parse("{}"), null).rehearse(client.endpoints.get(0));
        assertTrue(before.containsAll(watched));
    }

    @Test
    void aFakeTurnIsHandedOverAndThenEnded() {
        FakeTurn fake = new FakeTurn("mail/3", 7);
        assertEquals(3, fake.shard());
        assertThrows(InterruptedException.class, () -> fake.run(turn -> {
            turn.onCancel(this::slowStep);
            assertTrue(turn.isActive());
            fake.handOver();
            assertTrue(turn.isHandoverAsked() && !turn.isActive() && !Thread.interrupted());
            fake.end();
            new CountDownLatch(1).await();
        }));
        assertEquals(0, givenBackInStep.get());
        assertEquals(Duration.ZERO, fake.remaining());
    }
}
