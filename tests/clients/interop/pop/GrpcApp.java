import castor.GrpcUser;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;

/** The gRPC client. Its argument is the proxy. */
public class GrpcApp extends App {
    private final ClientServiceProvider provider = ClientServiceProvider.loadService();
    private final Map<String, SimpleConsumer> consumers = new HashMap<>();
    private final Map<String, MessageView> received = new HashMap<>();
    private ClientConfiguration config;
    private Producer producer;

    public static void main(String[] args) throws Exception {
        var app = new GrpcApp();
        app.config = GrpcUser.configuration().setEndpoints(args[0]).enableSsl(GrpcUser.EXISTS)
            .setRequestTimeout(Duration.ofSeconds(20)).build();
        app.producer = app.provider.newProducerBuilder().setClientConfiguration(app.config).build();
        app.serve();
    }

    @Override
    String execute(String[] words) throws Exception {
        String topic = words[1];
        var rest = Arrays.asList(words).subList(2, words.length);
        switch (words[0]) {
            case "send" -> send(topic, rest);
            case "ack" -> {
                for (String body : rest) {
                    consumer(topic).ack(received.get(body));
                }
            }
            case "change" -> consumer(topic)
                .changeInvisibleDuration(received.get(words[2]), Duration.ofMillis(Long.parseLong(words[3])));
            case "push" -> provider.newPushConsumerBuilder().setClientConfiguration(config).setConsumerGroup(topic)
                .setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL))
                .setMessageListener(message -> consume(body(message), message.getDeliveryAttempt() - 1)
                    ? ConsumeResult.SUCCESS : ConsumeResult.FAILURE)
                .build();
            default -> {
                return pop(topic, Integer.parseInt(words[2]));
            }
        }
        return "";
    }

    private void send(String topic, List<String> bodies) throws Exception {
        for (String body : bodies) {
            var message = provider.newMessageBuilder().setTopic(topic).setBody(body.getBytes());
            if (topic.endsWith("FIFO")) {
                message.setMessageGroup("key");
            }
            producer.send(message.build());
        }
    }

    private String pop(String topic, int count) throws Exception {
        var deliveries = new ArrayList<String>();
        for (MessageView message : consumer(topic).receive(count, Duration.ofMinutes(10))) {
            received.put(body(message), message);
            deliveries.add(body(message) + "#" + (message.getDeliveryAttempt() - 1));
        }
        return String.join(" ", deliveries);
    }

    private SimpleConsumer consumer(String topic) throws Exception {
        if (!consumers.containsKey(topic)) {
            consumers.put(topic, provider.newSimpleConsumerBuilder().setClientConfiguration(config)
                .setConsumerGroup(topic).setAwaitDuration(Duration.ofMillis(300))
                .setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL)).build());
        }
        return consumers.get(topic);
    }

    private static String body(MessageView message) {
        return StandardCharsets.UTF_8.decode(message.getBody()).toString();
    }
}
