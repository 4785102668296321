import castor.Protocol;
import castor.Push;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.client.producer.selector.SelectMessageQueueByHash;
import org.apache.rocketmq.common.message.*;

/** Drives the remoting client with its default settings. The argument lists the name servers. */
public class Client implements TransactionListener {
    public static void main(String[] args) throws Exception {
        System.setProperty("rocketmq.namesrv.addr", args[0]);
        TransactionMQProducer producer = new TransactionMQProducer("producers");
        producer.setTransactionListener(new Client());
        producer.start();
        Protocol.serve(words -> {
            String topic = words[1], word = words[2];
            Message m = new Message(topic, "tag", word.getBytes());
            switch (words[0]) {
                case "send":
                    SendResult sent = producer.send(m);
                    return sent.getMsgId() + " " + sent.getOffsetMsgId();
                case "keyed":
                    return producer.send(m, new SelectMessageQueueByHash(), word).getMessageQueue();
                case "fresh": // A new client, which has no route yet, sends with a key.
                case "vip":
                    return sendOnce(m, word, words[0].equals("vip"));
                case "transaction":
                    return producer.sendMessageInTransaction(m, null).getSendStatus();
                case "view":
                    return new String(producer.viewMessage(topic, word).getBody());
                case "queues":
                    return producer.fetchPublishMessageQueues(topic);
                default:
                    Push.start(new DefaultMQPushConsumer(word), topic, "*", received -> accept(word, received));
                    return null;
            }
        });
    }

    static Object sendOnce(Message m, String key, boolean vip) throws Exception {
        DefaultMQProducer producer = new DefaultMQProducer("once");
        producer.setVipChannelEnabled(vip);
        producer.start();
        try {
            return producer.send(m, new SelectMessageQueueByHash(), key).getMessageQueue();
        } finally {
            producer.shutdown();
        }
    }

    /** Refuses the body `again` once. */
    static boolean accept(String group, MessageExt m) {
        return !(new String(m.getBody()).equals("again") && m.getReconsumeTimes() == 0) && Push.report(group, m);
    }

    public LocalTransactionState executeLocalTransaction(Message m, Object argument) {
        return LocalTransactionState.UNKNOW;
    }

    public LocalTransactionState checkLocalTransaction(MessageExt m) {
        return LocalTransactionState.COMMIT_MESSAGE;
    }
}
