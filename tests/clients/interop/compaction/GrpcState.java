import castor.Protocol;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Map;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;

/** Uses a compacted FIFO topic over gRPC. The arguments are the proxy and the topic, which also names the group. */
public class GrpcState {
    public static void main(String[] args) throws Exception {
        var provider = ClientServiceProvider.loadService();
        var config = ClientConfiguration.newBuilder().setEndpoints(args[0]).enableSsl(false)
            .setRequestTimeout(Duration.ofSeconds(20)).build();
        var producer = provider.newProducerBuilder().setClientConfiguration(config).setTopics(args[1]).build();
        Protocol.serve(words -> {
            if (words[0].equals("put")) { // KEY VALUE; an empty value deletes the key.
                var message = provider.newMessageBuilder().setTopic(args[1]).setMessageGroup("g" + words[1])
                    .setBody((words[1] + "=" + words[2]).getBytes())
                    .addProperty("COMPACTION_DELETE", String.valueOf(words[2].isEmpty()));
                return producer.send((words[1].isEmpty() ? message : message.setKeys(words[1])).build());
            }
            var consumer = provider.newSimpleConsumerBuilder().setClientConfiguration(config).setConsumerGroup(args[1])
                .setSubscriptionExpressions(Map.of(args[1], FilterExpression.SUB_ALL))
                .setAwaitDuration(Duration.ofSeconds(5)).build();
            StringBuilder got = new StringBuilder();
            for (int left = Integer.parseInt(words[1]); left > 0; ) {
                for (var message : consumer.receive(32, Duration.ofSeconds(30))) {
                    got.append(StandardCharsets.UTF_8.decode(message.getBody())).append(':')
                        .append(message.getProperties().get("COMPACTION_DELETE")).append(' ');
                    consumer.ack(message);
                    left--;
                }
            }
            return got;
        });
    }
}
