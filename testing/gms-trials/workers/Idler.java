import gms.client.Client;
import gms.client.Options;
import gms.client.Settings;
import java.time.Duration;
import java.util.Scanner;
import java.util.concurrent.CompletableFuture;

/** Holds roles whose work only waits. src/clients/idle.py describes what it reads and prints. */
public final class Idler {
    private Idler() {}

    public static void main(String[] arguments) {
        System.out.println(1);
        var roles = new CompletableFuture<?>[new Scanner(System.in).nextInt()];
        Client client = new Client(new Settings().grace(Duration.ofSeconds(10)));
        for (int n = 0; n < roles.length; n++) {
            roles[n] = client.roleAsync("idle-" + n, new Options(), turn -> {
                System.out.println("started");
                turn.awaitStop(Duration.ofDays(1));
                System.out.println("stopped");
            });
        }
        CompletableFuture.anyOf(roles).join();
    }
}
