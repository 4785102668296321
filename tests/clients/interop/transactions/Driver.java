package castor.transactions;

import castor.Protocol;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executors;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.message.Message;

/** Serves the commands that run.py describes. */
abstract class Driver {
    static final String NAMESRV = System.getenv("NAMESRV");
    static final String TOPIC = System.getenv("TOPIC");

    enum Outcome { COMMIT, ROLLBACK, UNKNOWN }

    private static final CompletableFuture<Void> holding = new CompletableFuture<>();
    private static final CompletableFuture<Void> decided = new CompletableFuture<>();
    private final Map<String, Message> sent = new HashMap<>();

    abstract DefaultMQProducer producer();

    abstract SendResult transact(String body) throws Exception;

    abstract SendResult schedule(String body, long deliverMs) throws Exception;

    void consume() throws Exception {}

    boolean resume(String id) throws Exception {
        throw new UnsupportedOperationException();
    }

    static Outcome execute(byte[] body) {
        if (text(body).startsWith("held")) {
            holding.complete(null);
            decided.join();
        }
        return text(body).startsWith("checked") ? Outcome.UNKNOWN : outcome(body);
    }

    static Outcome check(byte[] body) {
        return decided.isDone() ? outcome(body) : Outcome.UNKNOWN;
    }

    static Message message(String body) {
        return new Message(TOPIC, body.getBytes(StandardCharsets.UTF_8));
    }

    /** Shortens the time in which a producer finds a broker and introduces itself. */
    static void hurry(DefaultMQProducer producer) {
        producer.setHeartbeatBrokerInterval(500);
        producer.setPollNameServerInterval(500);
    }

    /** The first request of a JVM can time out on a busy machine. */
    private void awaitRoute() {
        for (int attempt = 0; attempt < 5; attempt++) {
            try {
                producer().fetchPublishMessageQueues(TOPIC);
                return;
            } catch (Exception e) {
                System.out.println("no route yet: " + e);
            }
        }
    }

    void serve() {
        awaitRoute();
        Protocol.serve(this::run);
    }

    private Object run(String[] words) throws Exception {
        switch (words[0]) {
            case "transact":
                return transact(words[1]).getSendStatus();
            case "hold":
                Executors.newSingleThreadExecutor().submit(() -> transact(words[1]));
                return holding.get();
            case "decide":
                return decided.complete(null);
            case "send":
                SendResult r = producer().send(sent.computeIfAbsent(words[1], Driver::message));
                return r.getOffsetMsgId() + "/" + r.getMessageQueue().getQueueId() + "/" + r.getQueueOffset();
            case "timer":
                return schedule(words[1], Long.parseLong(words[2])).getSendStatus();
            case "resume":
                return resume(words[1]);
            case "consume":
                consume();
                return null;
            default:
                throw new IllegalArgumentException(words[0]);
        }
    }

    private static Outcome outcome(byte[] body) {
        return text(body).endsWith("commit") ? Outcome.COMMIT : Outcome.ROLLBACK;
    }

    private static String text(byte[] body) {
        return new String(body, StandardCharsets.UTF_8);
    }
}
