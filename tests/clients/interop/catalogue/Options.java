import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;

/** The words KEY=VALUE that follow the verb of a command, and the clients that such commands have started. */
final class Options {
    private static final Map<String, AutoCloseable> RUNNING = new ConcurrentHashMap<>();
    private final Map<String, String> values = new HashMap<>();

    Options(String[] words) {
        for (int i = 1; i < words.length; i++) {
            String[] pair = words[i].split("=", 2);
            values.put(pair[0], pair[1]);
        }
    }

    boolean has(String key) {
        return values.containsKey(key);
    }

    String get(String key) {
        return values.get(key);
    }

    String get(String key, String usual) {
        return values.getOrDefault(key, usual);
    }

    List<String> list(String key) {
        return List.of(get(key).split(","));
    }

    /** Remembers how to stop the client of this command. */
    void started(AutoCloseable stop) {
        RUNNING.put(get("name"), stop);
    }

    boolean isRunning() {
        return RUNNING.containsKey(get("name"));
    }

    /** Begins to stop the named client, or else all clients at once. */
    CompletableFuture<Void> stop() {
        List<String> names = has("name") ? list("name") : List.copyOf(RUNNING.keySet());
        return CompletableFuture.allOf(
            names.stream().map(RUNNING::remove).filter(client -> client != null).map(Options::close)
                .toArray(CompletableFuture[]::new));
    }

    private static CompletableFuture<Void> close(AutoCloseable client) {
        return CompletableFuture.runAsync(() -> {
            try {
                client.close();
            } catch (Exception e) {
                throw new IllegalStateException(e);
            }
        }, task -> new Thread(task).start());
    }

    /** Returns the number at the end of a body, which selects its queue or its message group. */
    static int numberOf(String body) {
        return Integer.parseInt(body.substring(body.lastIndexOf('-') + 1));
    }
}
