import castor.Protocol;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;

/** A producer and a push consumer of the gRPC client, with default settings. */
public class Grpc {
    public static void main(String[] args) throws Exception {
        var provider = ClientServiceProvider.loadService();
        var config = ClientConfiguration.newBuilder().setEndpoints(args[0])
            .setCredentialProvider(new StaticSessionCredentialsProvider("shop", "shop-secret")).build();
        provider.newPushConsumerBuilder().setClientConfiguration(config).setConsumerGroup("shop-grpc")
            .setSubscriptionExpressions(Map.of("orders", FilterExpression.SUB_ALL))
            .setMessageListener(view -> {
                Protocol.report("received", StandardCharsets.UTF_8.decode(view.getBody()));
                return ConsumeResult.SUCCESS;
            }).build();
        var producer = provider.newProducerBuilder().setClientConfiguration(config).setTopics("orders").build();
        Load.serve("grpc", body ->
            producer.send(provider.newMessageBuilder().setTopic("orders").setBody(body.getBytes()).build()));
    }
}
