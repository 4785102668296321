import castor.Protocol;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Map;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.producer.Producer;

/**
 * A producer of FIFO messages and a push consumer or, for the topic Simple, a simple one. The arguments are
 * the proxy and the topic.
 */
public class GrpcKeyed extends Keyed {
    private final ClientServiceProvider provider = ClientServiceProvider.loadService();
    private Producer producer;
    private String topic;

    public static void main(String[] args) throws Exception {
        var app = new GrpcKeyed();
        app.topic = args[1];
        var config = ClientConfiguration.newBuilder().setEndpoints(args[0]).enableSsl(false)
            .setRequestTimeout(Duration.ofSeconds(20)).build();
        var subscription = Map.of(app.topic, FilterExpression.SUB_ALL);
        if (app.topic.equals("Simple")) {
            var consumer = app.provider.newSimpleConsumerBuilder().setClientConfiguration(config)
                .setConsumerGroup(app.topic).setSubscriptionExpressions(subscription)
                .setAwaitDuration(Duration.ofSeconds(20)).build();
            var loop = new Thread(() -> receive(consumer));
            loop.setDaemon(true);
            loop.start();
        } else {
            app.provider.newPushConsumerBuilder().setClientConfiguration(config).setConsumerGroup(app.topic)
                .setSubscriptionExpressions(subscription).setMessageListener(message -> {
                    Protocol.report("got", StandardCharsets.UTF_8.decode(message.getBody()));
                    return ConsumeResult.SUCCESS;
                }).build();
        }
        app.producer = app.provider.newProducerBuilder().setClientConfiguration(config).setTopics(app.topic).build();
        app.serve();
    }

    private static void receive(SimpleConsumer consumer) {
        while (true) {
            try {
                for (var message : consumer.receive(32, Duration.ofSeconds(15))) {
                    Protocol.report("got", StandardCharsets.UTF_8.decode(message.getBody()));
                    consumer.ack(message);
                }
            } catch (Exception e) {
                e.printStackTrace(); // The messages return after their invisible time.
                pause(100);
            }
        }
    }

    @Override
    void send(int key, String body) throws Exception {
        producer.send(provider.newMessageBuilder().setTopic(topic).setMessageGroup("key" + key)
            .setBody(body.getBytes()).build());
    }
}
