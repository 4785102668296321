import castor.GrpcUser;
import castor.Protocol;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.TreeSet;
import org.apache.rocketmq.client.apis.*;
import org.apache.rocketmq.client.apis.consumer.*;
import org.apache.rocketmq.client.apis.producer.*;

/** Drives the lite topics of rocketmq-client-java; see run.py. */
public class LiteDriver {
    public static void main(String[] args) throws Exception {
        ClientServiceProvider provider = ClientServiceProvider.loadService();
        ClientConfiguration config = GrpcUser.configuration().setEndpoints(args[0])
            .setRequestTimeout(Duration.ofSeconds(Long.parseLong(args[1]))).build();
        Producer producer = provider.newProducerBuilder().setClientConfiguration(config).build();
        Map<String, LitePushConsumer> consumers = new HashMap<>();
        Protocol.serve(w -> {
            switch (w[0]) {
                case "send" -> producer.send(provider.newMessageBuilder().setTopic(w[1]).setLiteTopic(w[2])
                    .setBody(w[3].getBytes()).build());
                case "push" -> consumers.put(w[1], provider.newLitePushConsumerBuilder().setClientConfiguration(config)
                    .setConsumerGroup(w[3]).bindTopic(w[2]).setMessageListener(m -> {
                        String body = StandardCharsets.UTF_8.decode(m.getBody()).toString();
                        Protocol.report(w[1], m.getLiteTopic().orElseThrow() + ":" + body);
                        return body.equals("poison") ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS;
                    }).build());
                case "subscribe" -> consumers.get(w[1]).subscribeLite(w[2], w.length > 3 ? option(w[3], w[4]) : null);
                case "unsubscribe" -> consumers.get(w[1]).unsubscribeLite(w[2]);
                case "names" -> {
                    return String.join(",", new TreeSet<>(consumers.get(w[1]).getLiteTopicSet()));
                }
                case "close" -> consumers.remove(w[1]).close();
                default -> throw new IllegalArgumentException(w[0]);
            }
            return null;
        });
    }

    static OffsetOption option(String kind, String value) {
        return switch (kind) {
            case "policy" -> value.equals("MIN") ? OffsetOption.MIN_OFFSET : OffsetOption.MAX_OFFSET;
            case "offset" -> OffsetOption.ofOffset(Long.parseLong(value));
            case "tail" -> OffsetOption.ofTailN(Long.parseLong(value));
            default -> OffsetOption.ofTimestamp(Long.parseLong(value));
        };
    }
}
