import castor.GrpcUser;
import castor.Protocol;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.apis.*;
import org.apache.rocketmq.client.apis.consumer.*;
import org.apache.rocketmq.client.apis.message.*;
import org.apache.rocketmq.client.apis.producer.*;

/** Drives rocketmq-client-java; see run.py. Methods that 5.0.8 lacks are called by reflection. */
public class Driver {
    static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();
    static ClientConfiguration config;
    static Producer producer;
    static final Map<String, SimpleConsumer> SIMPLE = new ConcurrentHashMap<>();

    public static void main(String[] args) throws Exception {
        ClientConfigurationBuilder builder = GrpcUser.configuration().setEndpoints(args[0])
            .setRequestTimeout(Duration.ofSeconds(Long.parseLong(args[1])));
        if (args.length > 2) builder.setCredentialProvider(new StaticSessionCredentialsProvider(args[2], args[3]));
        config = builder.build();
        producer = PROVIDER.newProducerBuilder().setClientConfiguration(config)
            .setTransactionChecker(m -> text(m).equals("orphan")
                ? TransactionResolution.COMMIT : TransactionResolution.UNKNOWN).build();
        Protocol.serve(words -> {
            switch (words[0]) {
                case "push", "hang" -> push(words[1], words[2], words[0].equals("hang"));
                case "simple" -> simple(words[1], words[2]);
                case "subscribe" -> subscribe(words[1], words[2]);
                case "receive" -> receive(words[2]);
                default -> {
                    SendReceipt receipt = send(words[0], words[1], words[2]);
                    if (receipt != null && Boolean.getBoolean("places")) return "SEND_OK " + place(receipt);
                }
            }
            return null;
        });
    }

    /** With -Dplaces=true, the answer to a plain or ordered send says where its message is stored. */
    static String place(SendReceipt receipt) throws Exception {
        return receipt.getClass().getMethod("getMessageQueue").invoke(receipt) + " offset "
            + receipt.getClass().getMethod("getOffset").invoke(receipt);
    }

    /** Returns the receipt of a plain or ordered send, and otherwise null. */
    static SendReceipt send(String verb, String topic, String body) throws Exception {
        MessageBuilder m = PROVIDER.newMessageBuilder().setTopic(topic).setBody(body.getBytes()).setTag("tag");
        switch (verb) {
            case "send", "fifo" -> {
                if (verb.equals("fifo")) m.setMessageGroup(body.startsWith("other") ? "other" : "key");
                return producer.send(m.build());
            }
            case "priority" -> {
                MessageBuilder.class.getMethod("setPriority", int.class).invoke(m, Integer.parseInt(body));
                producer.send(m.build());
            }
            case "delay", "recall" -> {
                SendReceipt receipt = producer.send(m.setDeliveryTimestamp(System.currentTimeMillis() + 5000).build());
                if (verb.equals("recall")) {
                    Object handle = SendReceipt.class.getMethod("getRecallHandle").invoke(receipt);
                    Producer.class.getMethod("recallMessage", String.class, String.class).invoke(producer, topic, handle);
                }
            }
            default -> {
                Transaction transaction = producer.beginTransaction();
                producer.send(m.build(), transaction);
                if (body.equals("commit")) transaction.commit();
                if (body.equals("rollback")) transaction.rollback();
            }
        }
        return null;
    }

    static void push(String topic, String group, boolean hangs) throws Exception {
        PROVIDER.newPushConsumerBuilder().setClientConfiguration(config).setConsumerGroup(group)
            .setSubscriptionExpressions(Map.of(topic, new FilterExpression("tag"))).setMessageListener(m -> {
                if (report(group, m).equals("poison")) throw new IllegalStateException("poison");
                while (hangs) java.util.concurrent.locks.LockSupport.park();
                return ConsumeResult.SUCCESS;
            }).build();
    }

    static void simple(String topic, String group) throws Exception {
        SIMPLE.remove(group);
        subscribe(topic, group);
        receive(group);
    }

    static void subscribe(String topic, String group) throws Exception {
        if (SIMPLE.containsKey(group)) {
            SIMPLE.get(group).subscribe(topic, new FilterExpression("tag"));
            return;
        }
        SimpleConsumer consumer = PROVIDER.newSimpleConsumerBuilder().setClientConfiguration(config)
            .setConsumerGroup(group).setAwaitDuration(Duration.ofSeconds(10))
            .setSubscriptionExpressions(new ConcurrentHashMap<>(Map.of(topic, new FilterExpression("tag")))).build();
        SIMPLE.put(group, consumer);
    }

    static void receive(String group) {
        SimpleConsumer consumer = SIMPLE.get(group);
        new Thread(() -> {
            while (true) {
                try {
                    for (MessageView m : consumer.receive(16, Duration.ofSeconds(10))) {
                        if (report(group, m).equals("poison")) consumer.changeInvisibleDuration(m, Duration.ofSeconds(1));
                        else consumer.ack(m);
                    }
                } catch (Exception error) {
                    System.err.println(error);
                    java.util.concurrent.locks.LockSupport.parkNanos(500_000_000);
                }
            }
        }).start();
    }

    static String report(String group, MessageView m) {
        Protocol.report(group, text(m));
        return text(m);
    }

    static String text(MessageView m) {
        return StandardCharsets.UTF_8.decode(m.getBody()).toString();
    }
}
