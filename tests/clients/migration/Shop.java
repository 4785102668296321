import castor.Protocol;
import castor.Push;
import java.util.List;
import org.apache.rocketmq.acl.common.*;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.client.producer.selector.SelectMessageQueueByHash;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.*;

/** Drives the remoting client, 4.9 or 5, with its default settings: Shop NAMESRV PENDING_SECONDS USER PASSWORD. */
public class Shop implements TransactionListener {
    static AclClientRPCHook signer;
    static long pendingSeconds;

    public static void main(String[] args) throws Exception {
        System.setProperty("rocketmq.namesrv.addr", args[0]);
        pendingSeconds = Long.parseLong(args[1]);
        signer = new AclClientRPCHook(new SessionCredentials(args[2], args[3]));
        TransactionMQProducer producer = new TransactionMQProducer("ShopWriters", signer);
        producer.setTransactionListener(new Shop());
        hasten(producer);
        producer.start();
        Protocol.serve(words -> {
            String verb = words[0], topic = words[1], word = words[2];
            if (List.of("push", "orderly", "latest", "broadcast").contains(verb)) {
                consume(verb, topic, word);
                return null;
            }
            Message m = new Message(topic, "tag", word.getBytes());
            if (verb.equals("delay")) m.setDelayTimeLevel(1);
            if (verb.equals("timer")) MessageAccessor.putProperty(m, "TIMER_DELAY_SEC", "" + pendingSeconds);
            SendResult result = switch (verb) {
                case "keyed" -> producer.send(m, new SelectMessageQueueByHash(), word.split("-")[0]);
                case "commit", "rollback" -> {
                    m.putUserProperty("decidedAt", "" + (System.currentTimeMillis() + 1000 * pendingSeconds));
                    yield producer.sendMessageInTransaction(m, null);
                }
                default -> producer.send(m);
            };
            return result.getSendStatus() + " " + result.getMessageQueue().getBrokerName() + " queue "
                + result.getMessageQueue().getQueueId() + " offset " + result.getQueueOffset();
        });
    }

    static void consume(String verb, String topic, String group) throws Exception {
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(group, signer, new AllocateMessageQueueAveragely());
        hasten(consumer);
        if (verb.equals("latest") || verb.equals("broadcast")) {
            // The package of MessageModel differs between the releases.
            if (verb.equals("broadcast")) {
                consumer.setMessageModel(Enum.valueOf(consumer.getMessageModel().getDeclaringClass(), "BROADCASTING"));
            }
            consumer.subscribe(topic, "*");
            consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                report(group, messages);
                return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
            consumer.start();
            return;
        }
        if (verb.equals("push")) {
            Push.start(consumer, topic, "*", m -> report(group, List.of(m)));
            return;
        }
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
            report(group, messages);
            return ConsumeOrderlyStatus.SUCCESS;
        });
        consumer.start();
    }

    /** With -Dperiod=MS, a client asks for routes, sends heartbeats and commits at that period. */
    static void hasten(ClientConfig client) {
        if (Integer.getInteger("period") == null) return;
        client.setPollNameServerInterval(Integer.getInteger("period"));
        client.setHeartbeatBrokerInterval(Integer.getInteger("period"));
        client.setPersistConsumerOffsetInterval(Integer.getInteger("period"));
    }

    static boolean report(String group, List<MessageExt> messages) {
        messages.forEach(m -> Protocol.report(group, new String(m.getBody())));
        return true;
    }

    public LocalTransactionState executeLocalTransaction(Message m, Object unused) {
        return LocalTransactionState.UNKNOW;
    }

    /** A transaction stays open until its time, and then ends as its body says. */
    public LocalTransactionState checkLocalTransaction(MessageExt m) {
        if (System.currentTimeMillis() < Long.parseLong(m.getUserProperty("decidedAt"))) {
            return LocalTransactionState.UNKNOW;
        }
        return new String(m.getBody()).startsWith("commit")
            ? LocalTransactionState.COMMIT_MESSAGE : LocalTransactionState.ROLLBACK_MESSAGE;
    }
}
