import java.util.Map;
import java.util.Random;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.stream.IntStream;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;

/** Sender NAMESRV TOPIC sends large messages with default settings, and prints a count for each outcome. */
public class Sender {
    static final int THREADS = 4, SENDS = 6, BYTES = 3_000_000;

    public static void main(String[] args) throws Exception {
        DefaultMQProducer producer = new DefaultMQProducer("senders");
        producer.setNamesrvAddr(args[0]);
        producer.setCompressMsgBodyOverHowmuch(Integer.MAX_VALUE); // Compressing would take longer than sending.
        producer.start();
        for (int i = 0; i < 4; i++) producer.send(new Message(args[1], new byte[1])); // This connects to both groups.
        byte[] body = new byte[BYTES];
        new Random(1).nextBytes(body);
        Map<String, Integer> outcomes = new ConcurrentSkipListMap<>();
        Thread[] threads = IntStream.range(0, THREADS).mapToObj(n -> new Thread(() -> {
            for (int i = 0; i < SENDS; i++) {
                String outcome;
                try {
                    outcome = producer.send(new Message(args[1], body)).getSendStatus().name();
                } catch (Exception e) {
                    outcome = e.getClass().getSimpleName();
                }
                outcomes.merge(outcome, 1, Integer::sum);
            }
        })).toArray(Thread[]::new);
        for (Thread thread : threads) thread.start();
        for (Thread thread : threads) thread.join();
        System.out.println(outcomes);
        System.exit(0);
    }
}
