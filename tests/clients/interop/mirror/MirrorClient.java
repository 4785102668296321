import castor.Protocol;
import castor.Push;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeSet;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.client.producer.selector.SelectMessageQueueByHash;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;

/** Official clients of one cluster. Each input line is COMMAND NAMESRV TOPIC [ARGUMENTS]; see run. */
@SuppressWarnings("deprecation")
public class MirrorClient implements TransactionListener {
    private final TransactionMQProducer producer = new TransactionMQProducer("writers");
    private final DefaultMQPullConsumer reader = new DefaultMQPullConsumer("dump");
    private final List<String> received = new java.util.concurrent.CopyOnWriteArrayList<>();
    private DefaultMQPushConsumer consumer;

    MirrorClient(String namesrv) throws Exception {
        producer.setNamesrvAddr(namesrv);
        producer.setSendMsgTimeout(20_000);
        producer.setTransactionListener(this);
        producer.setMqClientApiTimeout(20_000);
        producer.start();
        reader.setNamesrvAddr(namesrv);
        reader.setMqClientApiTimeout(20_000);
        reader.start();
    }

    public static void main(String[] args) throws Exception {
        Map<String, MirrorClient> clusters = new HashMap<>();
        Protocol.serve(words -> {
            if (!clusters.containsKey(words[1])) {
                clusters.put(words[1], new MirrorClient(words[1]));
            }
            return String.join(" ", clusters.get(words[1]).run(words[2], words));
        });
    }

    private List<String> run(String topic, String[] words) throws Exception {
        switch (words[0]) {
            case "send" -> {
                for (int i = 0; i < Integer.parseInt(words[4]); i++) {
                    Message m = message(topic, words[3] + i);
                    m.getProperties().put("__SHARDINGKEY", "key" + i % 10);
                    producer.send(m, new SelectMessageQueueByHash(), "key" + i % 10);
                }
            }
            case "kinds" -> sendKinds(topic);
            case "consume" -> consume(topic);
            case "stop" -> consumer.shutdown();
            case "dump" -> {
                return dump(topic);
            }
            default -> { }
        }
        return received;
    }

    private static Message message(String topic, String name) {
        Message m = new Message(topic, "tag", name, 42, name.getBytes(), true);
        m.putUserProperty("user", "\u4e16\u754c=" + name);
        return m;
    }

    /** Sends eight messages, of which seven become visible. */
    private void sendKinds(String topic) throws Exception {
        Message large = message(topic, "compressed"), delayed = message(topic, "delayed");
        Message timer = message(topic, "timer");
        large.setBody("large".repeat(100_000).getBytes());
        delayed.setDelayTimeLevel(1);
        timer.setDelayTimeSec(2);
        for (Message m : List.of(large, delayed, timer)) {
            producer.send(m);
        }
        producer.send(List.of(message(topic, "batch0"), message(topic, "batch1"), message(topic, "batch2")));
        producer.sendMessageInTransaction(message(topic, "committed"), null);
        producer.sendMessageInTransaction(message(topic, "rolled-back"), null);
    }

    private List<String> dump(String topic) throws Exception {
        List<String> lines = new ArrayList<>();
        for (MessageQueue q : new TreeSet<>(reader.fetchSubscribeMessageQueues(topic))) {
            PullResult page = reader.pull(q, "*", 0, 32);
            for (; page.getMsgFoundList() != null; page = reader.pull(q, "*", page.getNextBeginOffset(), 32)) {
                for (MessageExt m : page.getMsgFoundList()) {
                    lines.add(Arrays.asList(q.getQueueId(), m.getKeys(), m.getMsgId(), m.getTags(), m.getFlag(),
                        m.getBornTimestamp(), m.getProperty("__SHARDINGKEY"), Arrays.hashCode(m.getBody()),
                        String.valueOf(m.getProperty("user")).hashCode()).toString().replace(" ", ""));
                }
            }
        }
        return lines;
    }

    private void consume(String topic) throws Exception {
        received.clear();
        consumer = new DefaultMQPushConsumer("billing");
        consumer.setNamesrvAddr(producer.getNamesrvAddr());
        consumer.setAwaitTerminationMillisWhenShutdown(10_000);
        consumer.setMqClientApiTimeout(20_000);
        Push.start(consumer, topic, "*", m -> received.add(m.getKeys()));
    }

    @Override
    public LocalTransactionState executeLocalTransaction(Message m, Object argument) {
        return m.getKeys().equals("committed")
            ? LocalTransactionState.COMMIT_MESSAGE : LocalTransactionState.ROLLBACK_MESSAGE;
    }

    @Override
    public LocalTransactionState checkLocalTransaction(MessageExt m) {
        return executeLocalTransaction(m, null);
    }
}
