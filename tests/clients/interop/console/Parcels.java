import castor.Push;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;

/** Two groups read one topic. One of the two clients of "packing" manages a fifth of its share. */
public class Parcels {
    static final List<DefaultMQPushConsumer> consumers = new ArrayList<>();
    static final DefaultMQProducer producer = new DefaultMQProducer("parcel-desk");
    static final ScheduledExecutorService sender = Executors.newScheduledThreadPool(1);

    static boolean waitForTheScales(long ms) {
        LockSupport.parkNanos(ms * 1_000_000);
        return true;
    }

    static void consume(String group, String name, long ms) throws Exception {
        var consumer = new DefaultMQPushConsumer(group);
        consumer.setInstanceName(name);
        consumer.setConsumeThreadMin(1);
        consumer.setConsumeThreadMax(1);
        consumer.setPersistConsumerOffsetInterval(1000);
        Push.start(consumer, "parcels", "*", m -> waitForTheScales(ms));
        consumers.add(consumer);
    }

    static void start() throws Exception {
        Shop.createTopic("parcels", 4);
        for (String group : new String[] {"labels", "packing"}) Shop.createGroup(group);
        consume("labels", "printer", 0);
        consume("packing", "table-1", 0);
        consume("packing", "table-2", 1000);
        producer.setHeartbeatBrokerInterval(1000);
        producer.start();
        sender.scheduleAtFixedRate(Parcels::send, 0, 100, TimeUnit.MILLISECONDS);
    }

    static void send() {
        try {
            producer.send(new Message("parcels", "parcel".getBytes()));
        } catch (Exception e) {
            // Only the rate matters.
        }
    }

    static void stop() {
        sender.shutdownNow();
        producer.shutdown();
        consumers.forEach(DefaultMQPushConsumer::shutdown);
    }
}
