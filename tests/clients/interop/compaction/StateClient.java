import castor.Protocol;
import castor.Push;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.store.ReadOffsetType;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.client.producer.selector.SelectMessageQueueByHash;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.exception.RemotingException;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/** Keeps a map in a compacted topic, with the calls of RocketMQ Connect. Each command names the topic. */
public class StateClient {
    private static final String DELETE = "COMPACTION_DELETE";

    private final DefaultMQProducer producer = new DefaultMQProducer("state");
    private final DefaultMQAdminExt admin = new DefaultMQAdminExt();
    private int readers;

    StateClient(String namesrv) throws Exception {
        producer.setNamesrvAddr(namesrv);
        producer.setSendMsgTimeout(20_000);
        producer.setPollNameServerInterval(500);
        producer.start();
        admin.setNamesrvAddr(namesrv);
        admin.setPollNameServerInterval(500);
        admin.start();
    }

    public static void main(String[] args) throws Exception {
        Protocol.serve(new StateClient(args[0])::run);
    }

    private Object run(String[] words) throws Exception {
        String topic = words[1];
        switch (words[0]) {
            case "create": // BROKER_ADDRESS
                TopicConfig config = new TopicConfig(topic, 2, 2, 6);
                config.setAttributes(Map.of("+cleanup.policy", "COMPACTION"));
                admin.createAndUpdateTopicConfig(words[2], config);
                return null;
            case "put": // KEY=VALUE ...; an empty value deletes the key.
                for (int i = 2; i < words.length; i++) {
                    put(topic, words[i]);
                }
                return null;
            case "read":
                return read(topic);
            default: // GROUP. It rejects each message once, and reports its retry.
                DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(words[2]);
                consumer.setNamesrvAddr(producer.getNamesrvAddr());
                consumer.setPollNameServerInterval(500);
                Push.start(consumer, topic, "*", m -> {
                    if (m.getReconsumeTimes() > 0) {
                        Protocol.report(words[2], new String(m.getBody()));
                    }
                    return m.getReconsumeTimes() > 0;
                });
                return null;
        }
    }

    private void put(String topic, String pair) throws Exception {
        String key = pair.substring(0, pair.indexOf('='));
        Message message = new Message(topic, null, key, pair.getBytes());
        if (pair.endsWith("=")) {
            message.putUserProperty(DELETE, "true");
        }
        if (producer.send(message, new SelectMessageQueueByHash(), key).getSendStatus() != SendStatus.SEND_OK) {
            throw new IllegalStateException("not confirmed: " + pair);
        }
    }

    /** A seek interrupts a pull, and the client then closes the connection under the next seek. */
    private static void seek(DefaultLitePullConsumer consumer, MessageQueue queue, long offset) throws Exception {
        for (int attempt = 1; ; attempt++) {
            try {
                consumer.seek(queue, offset);
                return;
            } catch (MQClientException e) {
                if (attempt == 5 || !(e.getCause() instanceof RemotingException)) {
                    throw e;
                }
            }
        }
    }

    /** Returns the number of messages that it has read, and the map. */
    private String read(String topic) throws Exception {
        DefaultLitePullConsumer consumer = new DefaultLitePullConsumer("reader" + readers++);
        consumer.setNamesrvAddr(producer.getNamesrvAddr());
        consumer.setAutoCommit(false);
        consumer.start();
        try {
            var queues = admin.examineTopicStats(topic).getOffsetTable();
            consumer.assign(queues.keySet());
            for (var queue : queues.entrySet()) {
                seek(consumer, queue.getKey(), queue.getValue().getMinOffset());
            }
            List<MessageExt> all = new ArrayList<>();
            for (var queue : queues.entrySet()) {
                var offsets = consumer.getOffsetStore();
                long end = queue.getValue().getMaxOffset();
                while (offsets.readOffset(queue.getKey(), ReadOffsetType.READ_FROM_MEMORY) < end) {
                    all.addAll(consumer.poll(100));
                    consumer.commit();
                }
            }
            TreeMap<String, String> map = new TreeMap<>();
            for (MessageExt m : all) {
                map.put(m.getKeys(), m.getProperty(DELETE) == null ? new String(m.getBody()) : null);
            }
            map.values().removeIf(value -> value == null);
            return all.size() + " " + String.join(" ", map.values());
        } finally {
            consumer.shutdown();
        }
    }
}
