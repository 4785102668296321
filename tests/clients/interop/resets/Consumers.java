import castor.Protocol;
import castor.User;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;

/** Consumers of the remoting client, versions 4.9 and 5. run.py describes the commands. */
public final class Consumers {
    private static final int BUFFER = 10;
    /** The first TLS handshake of a JVM can outlast the usual 3 s while all programs start on two cores. */
    private static final int REQUEST_MILLIS = 15_000;
    private static final Map<String, DefaultMQPushConsumer> PUSH = new HashMap<>();
    private static final Map<String, DefaultLitePullConsumer> LITE = new HashMap<>();
    /** The lite pull consumers whose applications call poll. */
    private static final Set<DefaultLitePullConsumer> POLLED = ConcurrentHashMap.newKeySet();
    private static String namesrv;
    private static int instances;

    public static void main(String[] args) {
        namesrv = args[0];
        Protocol.serve(words -> {
            String verb = words[0], group = words[1];
            switch (verb) {
                case "push", "orderly" -> PUSH.put(group, push(group, verb.equals("orderly")));
                case "lite" -> poll(subscriber(group, true));
                case "member" -> subscriber(group, false);
                case "job" -> job(group, Long.parseLong(words[2]));
                default -> {
                    return PUSH.containsKey(group) ? steerPush(verb, group) : steerLite(words);
                }
            }
            return null;
        });
    }

    private static DefaultMQPushConsumer push(String group, boolean isOrderly) throws Exception {
        var consumer = User.pushConsumer(group);
        consumer.setNamesrvAddr(namesrv);
        consumer.setMqClientApiTimeout(REQUEST_MILLIS);
        consumer.setInstanceName(group + "-" + ProcessHandle.current().pid() + "-" + ++instances);
        consumer.setConsumeThreadMin(1);
        consumer.setPullThresholdForQueue(BUFFER);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(group, "*");
        if (isOrderly) {
            consumer.registerMessageListener((MessageListenerOrderly) (messages, context) ->
                report(group, messages.get(0))
                    ? ConsumeOrderlyStatus.SUCCESS : ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT);
        } else {
            consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) ->
                report(group, messages.get(0))
                    ? ConsumeConcurrentlyStatus.CONSUME_SUCCESS : ConsumeConcurrentlyStatus.RECONSUME_LATER);
        }
        consumer.start();
        return consumer;
    }

    private static Object steerPush(String verb, String group) {
        switch (verb) {
            case "suspend" -> PUSH.get(group).suspend();
            case "resume" -> PUSH.get(group).resume();
            case "close" -> PUSH.remove(group).shutdown();
            default -> throw new IllegalArgumentException(verb);
        }
        return null;
    }

    private static DefaultLitePullConsumer lite(String group, boolean commits) {
        var consumer = new DefaultLitePullConsumer(group, User.SIGNER);
        consumer.setNamesrvAddr(namesrv);
        consumer.setMqClientApiTimeout(REQUEST_MILLIS);
        consumer.setInstanceName(group + "-" + ProcessHandle.current().pid() + "-" + ++instances);
        consumer.setPullThreadNums(2);
        consumer.setPullThresholdForQueue(BUFFER);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setAutoCommit(commits);
        LITE.put(group, consumer);
        return consumer;
    }

    private static DefaultLitePullConsumer subscriber(String group, boolean commits) throws Exception {
        var consumer = lite(group, commits);
        consumer.subscribe(group, "*");
        consumer.start();
        return consumer;
    }

    private static void job(String group, long checkpoint) throws Exception {
        var consumer = lite(group, false);
        consumer.start();
        consumer.assign(List.of(queueOf(group)));
        consumer.seek(queueOf(group), checkpoint);
        poll(consumer);
    }

    private static void poll(DefaultLitePullConsumer consumer) {
        POLLED.add(consumer);
        new Thread(() -> {
            while (POLLED.contains(consumer)) {
                consumer.poll(200).forEach(m -> report(consumer.getConsumerGroup(), m));
            }
        }).start();
    }

    private static Object steerLite(String[] words) {
        var consumer = LITE.get(words[1]);
        var queue = queueOf(words[1]);
        switch (words[0]) {
            case "suspend" -> consumer.pause(List.of(queue));
            case "resume" -> consumer.resume(List.of(queue));
            case "idle" -> POLLED.remove(consumer);
            case "commit" -> { // As Flink's connector does at a checkpoint.
                consumer.getOffsetStore().updateOffset(queue, Long.parseLong(words[2]), false);
                consumer.getOffsetStore().persist(queue);
            }
            case "close" -> {
                POLLED.remove(consumer);
                LITE.remove(words[1]).shutdown();
            }
            default -> throw new IllegalArgumentException(words[0]);
        }
        return null;
    }

    private static MessageQueue queueOf(String topic) {
        return new MessageQueue(topic, "broker-a", 0);
    }

    /** Returns whether the application can handle the message. */
    private static boolean report(String group, MessageExt m) {
        String body = new String(m.getBody());
        Protocol.report(group, body);
        return !body.equals("bad");
    }
}
