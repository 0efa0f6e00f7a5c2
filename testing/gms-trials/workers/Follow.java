import gms.client.Client;
import gms.client.Settings;

/** Prints the names in each serving list of the members in its first argument, for the nemesis. */
public final class Follow {
    private Follow() {}

    public static void main(String[] arguments) throws InterruptedException {
        new Client(new Settings().at(arguments[0].split(",")))
                .watchServing(list -> System.out.println(list.members().stream().map(it -> '"' + it.name() + '"').toList()));
    }
}
