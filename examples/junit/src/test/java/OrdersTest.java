import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.Message;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.Transaction;
import org.apache.rocketmq.client.apis.producer.TransactionResolution;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;

/** Tests with the official Java client for gRPC. One for remoting would take broker.nameServer(). */
class OrdersTest {
    static final ClientServiceProvider CLIENTS = ClientServiceProvider.loadService();
    static final Duration PATIENCE = Duration.ofSeconds(20);
    static Castor broker;
    static ClientConfiguration config;
    static Producer producer;

    @BeforeAll
    static void start() throws Exception {
        broker = Castor.start("-topic", "Orders", "-topic", "Invoices:TRANSACTION");
        config = ClientConfiguration.newBuilder().setEndpoints(broker.endpoint()).setRequestTimeout(PATIENCE).build();
        producer = CLIENTS.newProducerBuilder().setClientConfiguration(config)
            .setTransactionChecker(message -> TransactionResolution.UNKNOWN).build();
    }

    @AfterAll
    static void stop() throws Exception {
        if (producer != null) producer.close();
        if (broker != null) broker.close();
    }

    @Test
    void anOrderArrives() throws Exception {
        producer.send(message("Orders", "order-1"));
        assertEquals(List.of("order-1"), receive("billing", "Orders"));
    }

    @Test
    void onlyACommittedInvoiceArrives() throws Exception {
        Transaction cancelled = producer.beginTransaction();
        producer.send(message("Invoices", "invoice-1"), cancelled);
        cancelled.rollback();
        Transaction paid = producer.beginTransaction();
        producer.send(message("Invoices", "invoice-2"), paid);
        paid.commit();
        assertEquals(List.of("invoice-2"), receive("archive", "Invoices"));
    }

    static Message message(String topic, String body) {
        return CLIENTS.newMessageBuilder().setTopic(topic).setBody(body.getBytes(UTF_8)).build();
    }

    /** Waits for messages and returns their bodies. */
    static List<String> receive(String group, String topic) throws Exception {
        try (SimpleConsumer consumer = CLIENTS.newSimpleConsumerBuilder().setClientConfiguration(config)
                .setConsumerGroup(group).setAwaitDuration(PATIENCE)
                .setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL)).build()) {
            return consumer.receive(16, PATIENCE).stream().map(m -> UTF_8.decode(m.getBody()).toString()).toList();
        }
    }
}
