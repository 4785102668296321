import castor.Protocol;
import castor.Push;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageQueue;

/** A producer and a push consumer of the topic "sales". The consumer reports what it accepts. */
public class Till {
    static final DefaultMQProducer producer = new DefaultMQProducer("checkout");
    static DefaultMQPushConsumer consumer;
    static volatile boolean broken;

    public static void main(String[] args) throws Exception {
        followFailovers(producer);
        producer.setSendMsgTimeout(20_000);
        producer.start();
        Protocol.serve(words -> {
            switch (words[0]) {
                case "send" -> send(words);
                case "start" -> start();
                case "stop" -> consumer.shutdown();
                case "broken" -> broken = Boolean.parseBoolean(words[1]);
                default -> throw new IllegalArgumentException("unknown command");
            }
            return null;
        });
    }

    static void followFailovers(ClientConfig client) {
        client.setPollNameServerInterval(500);
        client.setHeartbeatBrokerInterval(1000);
        client.setPersistConsumerOffsetInterval(500);
    }

    /** Each body begins with the name of its broker group. */
    static void send(String[] words) throws Exception {
        for (int i = 1; i < words.length; i++) {
            var queue = new MessageQueue("sales", words[i].substring(0, 1), 0);
            producer.send(new Message("sales", words[i].getBytes()), queue);
        }
    }

    static void start() throws Exception {
        consumer = new DefaultMQPushConsumer("till");
        followFailovers(consumer);
        consumer.setMaxReconsumeTimes(0);
        Push.start(consumer, "sales", "*", m -> {
            if (broken) return false;
            Protocol.report("till", new String(m.getBody()));
            return true;
        });
    }
}
