import castor.Protocol;
import castor.User;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.MessageSelector;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.MessageExt;

/** Push consumers of the remoting client, versions 4.9 and 5. run.py describes the commands. */
@SuppressWarnings("deprecation") // Only the implementation shows when a lock was granted.
public final class Member {
    private static final Map<String, DefaultMQPushConsumer> CONSUMERS = new HashMap<>();

    public static void main(String[] args) {
        Protocol.serve(words -> {
            if (words[0].equals("locked")) {
                return CONSUMERS.get(words[1]).getDefaultMQPushConsumerImpl().getRebalanceImpl().getProcessQueueTable()
                    .entrySet().stream().filter(e -> e.getKey().getTopic().equals(words[1]) && e.getValue().isLocked())
                    .mapToLong(e -> e.getValue().getLastLockTimestamp()).min().orElse(0);
            }
            start(args[0], words[1], words[2], words[3], words[4], words[5]);
            return null;
        });
    }

    private static void start(String namesrv, String group, String instance, String kind, String topic, String filter)
            throws Exception {
        var consumer = User.pushConsumer(group);
        consumer.setNamesrvAddr(namesrv);
        consumer.setInstanceName(instance);
        consumer.setPollNameServerInterval(1000);
        consumer.setHeartbeatBrokerInterval(3000);
        consumer.setConsumeThreadMin(1);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(topic, kind.equals("sql") ? MessageSelector.bySql(filter) : MessageSelector.byTag(filter));
        if (kind.equals("pop")) { // Version 4.9 lacks these methods.
            DefaultMQPushConsumer.class.getMethod("setClientRebalance", boolean.class).invoke(consumer, false);
            DefaultMQPushConsumer.class.getMethod("setPopInvisibleTime", long.class).invoke(consumer, 10_000);
        }
        if (kind.equals("orderly")) {
            consumer.registerMessageListener((MessageListenerOrderly) (messages, context) ->
                report(group, messages, ConsumeOrderlyStatus.SUCCESS));
        } else {
            consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) ->
                report(group, messages, ConsumeConcurrentlyStatus.CONSUME_SUCCESS));
        }
        consumer.start();
        CONSUMERS.put(group, consumer);
    }

    private static <T> T report(String group, List<MessageExt> messages, T status) {
        messages.forEach(m -> Protocol.report(group, new String(m.getBody())));
        return status;
    }
}
