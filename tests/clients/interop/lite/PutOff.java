import castor.GrpcUser;
import castor.Protocol;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Predicate;
import org.apache.rocketmq.client.apis.*;
import org.apache.rocketmq.client.apis.consumer.*;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;

/**
 * Lite consumers of rocketmq-client-java 5.2.2 that put the body `wait` off, and acknowledge every other delivery.
 *
 * <pre>
 * send PARENT NAME BODY
 * push|simple PARENT NAME TIMES    the group has the name of the parent; it reports NAME:BODY
 * </pre>
 */
public class PutOff {
    private static final Duration PAUSE = Duration.ofMillis(200);

    public static void main(String[] args) throws Exception {
        ClientServiceProvider provider = ClientServiceProvider.loadService();
        ClientConfiguration config = GrpcUser.configuration().setEndpoints(args[0])
            .setRequestTimeout(Duration.ofSeconds(Long.parseLong(args[1]))).build();
        Producer producer = provider.newProducerBuilder().setClientConfiguration(config).build();
        Protocol.serve(w -> {
            switch (w[0]) {
                case "send" -> producer.send(provider.newMessageBuilder().setTopic(w[1]).setLiteTopic(w[2])
                    .setBody(w[3].getBytes()).build());
                case "push" -> {
                    Predicate<MessageView> isDone = application(w[1], Integer.parseInt(w[3]));
                    provider.newLitePushConsumerBuilder().setClientConfiguration(config).setConsumerGroup(w[1])
                        .setMessageListener(m -> isDone.test(m) ? ConsumeResult.SUCCESS : ConsumeResultSuspend.of(PAUSE))
                        .bindTopic(w[1]).build().subscribeLite(w[2]);
                }
                case "simple" -> {
                    LiteSimpleConsumer consumer = provider.newLiteSimpleConsumerBuilder().setClientConfiguration(config)
                        .setConsumerGroup(w[1]).bindTopic(w[1]).setAwaitDuration(Duration.ofSeconds(5)).build();
                    consumer.subscribeLite(w[2]);
                    new Thread(() -> receive(consumer, application(w[1], Integer.parseInt(w[3])))).start();
                }
                default -> throw new IllegalArgumentException(w[0]);
            }
            return null;
        });
    }

    /** Returns a test that reports a delivery, and says whether the application is done with it. */
    private static Predicate<MessageView> application(String group, int times) {
        AtomicInteger waits = new AtomicInteger();
        return m -> {
            String body = StandardCharsets.UTF_8.decode(m.getBody()).toString();
            Protocol.report(group, m.getLiteTopic().orElseThrow() + ":" + body);
            return !body.equals("wait") || waits.incrementAndGet() > times;
        };
    }

    private static void receive(LiteSimpleConsumer consumer, Predicate<MessageView> isDone) {
        while (true) {
            try {
                List<MessageView> later = new ArrayList<>();
                for (MessageView m : consumer.receive(16, Duration.ofSeconds(30))) {
                    if (isDone.test(m)) {
                        consumer.ack(m);
                    } else {
                        later.add(m);
                    }
                }
                for (MessageView m : later) {
                    consumer.changeInvisibleDuration(m, PAUSE);
                }
            } catch (ClientException e) {
                e.printStackTrace();
            }
        }
    }
}
