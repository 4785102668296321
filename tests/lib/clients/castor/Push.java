package castor;

import java.util.function.Predicate;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.MessageExt;

/** Push consumers of the remoting client, versions 4.9 and 5. */
public final class Push {
    /** Starts a consumer at the first offset. A message that accept refuses is delivered again. */
    public static void start(DefaultMQPushConsumer consumer, String topic, String tags, Predicate<MessageExt> accept)
            throws Exception {
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(topic, tags);
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) ->
            messages.stream().allMatch(accept)
                ? ConsumeConcurrentlyStatus.CONSUME_SUCCESS : ConsumeConcurrentlyStatus.RECONSUME_LATER);
        consumer.start();
    }

    /** Starts a consumer that reports each message as BODY@LOG_OFFSET@STORE_TIME_MS. */
    public static void report(DefaultMQPushConsumer consumer, String topic, String tags) throws Exception {
        start(consumer, topic, tags, m -> report(consumer.getConsumerGroup(), m));
    }

    public static boolean report(String group, MessageExt m) {
        Protocol.report(group, new String(m.getBody()) + "@" + m.getCommitLogOffset() + "@" + m.getStoreTimestamp());
        return true;
    }
}
