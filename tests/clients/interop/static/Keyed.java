import castor.Protocol;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * Sends the bodies KEY:NUMBER in order, and repeats a send until it succeeds. It reports each delivery to
 * `got` and each failed send to `refused`. The command `stop` returns the number of rounds over all keys.
 */
abstract class Keyed {
    static final int KEYS = 8;
    private volatile boolean stopping;

    abstract void send(int key, String body) throws Exception;

    void serve() {
        var rounds = new AtomicInteger();
        var producer = new Thread(() -> {
            for (; !stopping; rounds.incrementAndGet()) {
                for (int key = 0; key < KEYS; key++) {
                    while (!attempt(key, key + ":" + rounds.get())) {
                        pause(100);
                    }
                }
                pause(50);
            }
        });
        producer.start();
        Protocol.serve(words -> {
            stopping = true;
            producer.join();
            return rounds.get();
        });
    }

    private boolean attempt(int key, String body) {
        try {
            send(key, body);
            return true;
        } catch (Exception e) {
            Protocol.report("refused", body + " " + e);
            return false;
        }
    }

    static void pause(long ms) {
        java.util.concurrent.locks.LockSupport.parkNanos(ms * 1_000_000);
    }
}
