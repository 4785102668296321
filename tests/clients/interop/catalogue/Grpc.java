import castor.GrpcUser;
import castor.Protocol;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.Collectors;
import org.apache.rocketmq.client.apis.*;
import org.apache.rocketmq.client.apis.consumer.*;
import org.apache.rocketmq.client.apis.message.MessageView;

/** Clients of rocketmq-client-java. world.py describes the commands. */
public final class Grpc {
    private static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();
    private static final Duration HALF_AN_HOUR = Duration.ofMinutes(30);

    public static void main(String[] args) {
        Protocol.serve(words -> {
            var o = new Options(words);
            var config = GrpcUser.configuration().setEndpoints(o.get("endpoint", args[0])).enableSsl(GrpcUser.EXISTS)
                .setRequestTimeout(Duration.ofSeconds(30)).build();
            switch (words[0]) {
                case "push" -> o.started(PROVIDER.newPushConsumerBuilder().setClientConfiguration(config)
                    .setConsumerGroup(o.get("group")).setSubscriptionExpressions(filters(o))
                    .setConsumptionThreadCount(2).setMessageListener(m -> report(o, m)).build());
                case "simple" -> simple(config, o);
                case "send" -> send(config, o);
                case "stop" -> o.stop(); // A client leaves at once, and then waits for its last long poll.
                default -> throw new IllegalArgumentException(words[0]);
            }
            return null;
        });
    }

    private static Map<String, FilterExpression> filters(Options o) {
        return o.list("topics").stream()
            .collect(Collectors.toMap(t -> t, t -> new FilterExpression(o.get("tags", "*"))));
    }

    private static ConsumeResult report(Options o, MessageView m) {
        Protocol.report(o.get("name"), StandardCharsets.UTF_8.decode(m.getBody()));
        while (o.has("stuck") && o.isRunning()) LockSupport.parkNanos(100_000_000);
        return ConsumeResult.SUCCESS;
    }

    private static void simple(ClientConfiguration config, Options o) throws Exception {
        SimpleConsumer consumer = PROVIDER.newSimpleConsumerBuilder().setClientConfiguration(config)
            .setConsumerGroup(o.get("group")).setSubscriptionExpressions(filters(o))
            .setAwaitDuration(Duration.ofSeconds(5)).build();
        o.started(consumer);
        new Thread(() -> {
            while (o.isRunning() && !o.has("idle")) {
                try {
                    for (MessageView m : consumer.receive(16, o.has("slow") ? HALF_AN_HOUR : Duration.ofSeconds(30))) {
                        report(o, m);
                        if (o.has("postpones")) consumer.changeInvisibleDuration(m, HALF_AN_HOUR);
                        else if (!o.has("slow")) consumer.ack(m);
                    }
                } catch (Exception e) {
                    System.err.println(o.get("name") + ": " + e);
                    LockSupport.parkNanos(1_000_000_000);
                }
            }
        }).start();
    }

    /** Sends to a FIFO topic, in four message groups. */
    private static void send(ClientConfiguration config, Options o) throws Exception {
        try (var producer = PROVIDER.newProducerBuilder().setClientConfiguration(config).build()) {
            for (String body : o.list("bodies")) {
                producer.send(PROVIDER.newMessageBuilder().setTopic(o.get("topic")).setTag(o.get("tag"))
                    .setMessageGroup("key" + Options.numberOf(body) % 4).setBody(body.getBytes()).build());
            }
        }
    }
}
