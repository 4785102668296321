import castor.Protocol;
import castor.Push;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.message.*;

/** Sends plain, delayed, timer and transactional messages, and answers each command with counts. */
public class Load {
    static final String TOPIC = "Load";
    static final String[] KINDS = {"plain", "delay", "timer", "transaction", "checked"};
    static final Set<String> acked = ConcurrentHashMap.newKeySet();
    static final Map<String, Integer> counts = new ConcurrentHashMap<>();
    static final Map<String, Set<String>> received = new ConcurrentHashMap<>();
    static final AtomicInteger sequence = new AtomicInteger();
    static String nameServer;
    static boolean sending;

    public static void main(String[] args) throws Exception {
        nameServer = args[0];
        TransactionMQProducer producer = configure(new TransactionMQProducer("writers"));
        producer.setTransactionListener(new TransactionListener() {
            public LocalTransactionState executeLocalTransaction(Message m, Object kind) {
                return kind.equals("checked") ? LocalTransactionState.UNKNOW : LocalTransactionState.COMMIT_MESSAGE;
            }

            public LocalTransactionState checkLocalTransaction(MessageExt m) {
                return LocalTransactionState.COMMIT_MESSAGE;
            }
        });
        producer.start();
        Executors.newScheduledThreadPool(1).scheduleWithFixedDelay(() -> send(producer), 0, 5, TimeUnit.MILLISECONDS);
        Protocol.serve(command -> {
            switch (command[0]) {
                case "consume" -> consume(command[1]);
                case "pause", "resume" -> setSending(command[0].equals("resume"));
                default -> { }
            }
            return report();
        });
    }

    static <C extends ClientConfig> C configure(C client) {
        client.setNamesrvAddr(nameServer);
        client.setPollNameServerInterval(500);
        client.setHeartbeatBrokerInterval(1000);
        return client;
    }

    static synchronized void setSending(boolean on) {
        sending = on;
    }

    static synchronized void send(TransactionMQProducer producer) {
        if (!sending) {
            return;
        }
        int n = sequence.getAndIncrement();
        String kind = KINDS[n % KINDS.length];
        Message m = new Message(TOPIC, "", kind + n, new byte[4000]);
        if (kind.equals("delay")) {
            m.setDelayTimeLevel(1);
        } else if (kind.equals("timer")) {
            m.setDelayTimeMs(3000);
        }
        try {
            boolean half = kind.equals("transaction") || kind.equals("checked");
            SendResult result = half ? producer.sendMessageInTransaction(m, kind) : producer.send(m);
            if (result.getSendStatus() == SendStatus.SEND_OK) {
                acked.add(m.getKeys());
                count(result.getMessageQueue().getBrokerName());
            } else {
                count(result.getSendStatus().name());
            }
        } catch (Exception e) {
            count("failed");
            System.err.println(e + ": " + e.getCause());
        }
    }

    static void consume(String group) throws Exception {
        Set<String> seen = ConcurrentHashMap.newKeySet();
        received.put(group, seen);
        DefaultMQPushConsumer consumer = configure(new DefaultMQPushConsumer(group));
        consumer.setClientRebalance(!group.equals("pop"));
        consumer.setPopInvisibleTime(5000);
        Push.start(consumer, TOPIC, "*", m -> {
            if (!seen.add(m.getKeys())) count("repeated-" + group);
            return true;
        });
    }

    static void count(String name) {
        counts.merge(name, 1, Integer::sum);
    }

    static Map<String, Integer> report() {
        Map<String, Integer> all = new TreeMap<>(counts);
        received.forEach((group, seen) -> acked.stream().filter(key -> !seen.contains(key))
            .forEach(key -> all.merge("missing-" + group + "-" + key.replaceAll("\\d", ""), 1, Integer::sum)));
        return all;
    }
}
