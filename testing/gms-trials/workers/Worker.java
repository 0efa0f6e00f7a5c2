import gms.client.Client;
import gms.client.GmsException;
import gms.client.LockTurn;
import gms.client.Turn;
import java.io.FileOutputStream;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.locks.LockSupport;

/**
 * Writes the lines of {@code gms-bench write-lines} while it owns GMS_ROLE through GMS_AT.
 *
 * <p>Usage: Worker role|lock PLACE [SECONDS_PER_TURN]
 */
public record Worker(FileOutputStream lines, String place, double turnNanos) {
    private static final long SLEPT = Long.parseLong(System.getenv("SLEPT_NS"));
    private static final long PID = ProcessHandle.current().pid();
    private static final long WRITE_NANOS = 10_000_000;
    private static final long RETRY_MILLIS = 100;

    public static void main(String[] arguments) throws IOException, InterruptedException {
        double seconds = arguments.length > 2 ? Double.parseDouble(arguments[2]) : Double.POSITIVE_INFINITY;
        Worker worker = new Worker(new FileOutputStream("lines", true), arguments[1], seconds * 1e9);
        String name = System.getenv("GMS_ROLE");
        Client client = new Client();
        Runtime.getRuntime().addShutdownHook(new Thread(client::close));
        while (arguments[0].equals("lock")) {
            try (LockTurn turn = client.lock(name)) {
                worker.work(turn);
            } catch (GmsException.TurnLost e) {
                // Faults explain this. Any other error ends the process, which is a finding.
                System.err.println(now() / 1e9 + " " + e);
                Thread.sleep(RETRY_MILLIS);
            }
        }
        client.role(name, worker::work);
    }

    private static long now() {
        return System.nanoTime() + SLEPT;
    }

    private void work(Turn turn) throws IOException {
        // The clock comes first, so a write dated after a thaw was also allowed after it.
        for (long began = now(), at = began; at - began < turnNanos && turn.isActive(); at = now()) {
            LockSupport.parkNanos(WRITE_NANOS);
            write(at + " " + turn.token() + " " + place + " " + PID);
        }
        write("end " + turn.token());
    }

    private void write(String line) throws IOException {
        lines.write((line + "\n").getBytes(StandardCharsets.UTF_8));
    }
}
