import castor.Protocol;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;

/** Sends about 30 numbered messages a second between the commands start and stop, and reports each outcome. */
final class Load {
    interface Sender {
        void send(String body) throws Exception;
    }

    private static int number;

    static void serve(String name, Sender sender) {
        ScheduledExecutorService timer = Executors.newSingleThreadScheduledExecutor();
        Protocol.serve(words -> {
            if (words[0].equals("start")) {
                timer.scheduleWithFixedDelay(() -> send(name + number++, sender), 0, 30, TimeUnit.MILLISECONDS);
            } else {
                timer.shutdown();
                timer.awaitTermination(1, TimeUnit.MINUTES);
            }
            return null;
        });
    }

    private static void send(String body, Sender sender) {
        try {
            sender.send(body);
            Protocol.report("acked", body);
        } catch (Exception e) {
            Protocol.report("refused", body + " " + e + " " + e.getCause());
        }
    }
}
