import castor.Protocol;
import castor.User;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.*;

/** Drives the remoting client, with a proxy as its name server; see run.py. */
public class RemotingDriver implements TransactionListener {
    public static void main(String[] args) throws Exception {
        System.setProperty("rocketmq.namesrv.addr", args[0]);
        TransactionMQProducer producer = new TransactionMQProducer("remoting", User.SIGNER);
        producer.setTransactionListener(new RemotingDriver());
        producer.setSendMsgTimeout(1000 * Integer.parseInt(args[1]));
        producer.setMqClientApiTimeout(producer.getSendMsgTimeout());
        producer.setHeartbeatBrokerInterval(1000); // The proxy passes checks on only after a heartbeat.
        producer.start();
        Protocol.serve(words -> {
            String verb = words[0], topic = words[1], word = words[2];
            if (!verb.equals("push")) producer.fetchPublishMessageQueues(topic);
            Message m = new Message(topic, "tag", word.getBytes());
            switch (verb) {
                case "route" -> { }
                case "send" -> producer.send(m);
                case "transaction" -> producer.sendMessageInTransaction(m, word);
                default -> consume(topic, word);
            }
            return null;
        });
    }

    static void consume(String topic, String group) throws Exception {
        DefaultMQPushConsumer consumer = User.pushConsumer(group);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(topic, "tag");
        consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
            messages.forEach(m -> Protocol.report(group, new String(m.getBody())));
            return ConsumeOrderlyStatus.SUCCESS;
        });
        consumer.start();
    }

    public LocalTransactionState executeLocalTransaction(Message m, Object body) {
        return body.equals("commit") ? LocalTransactionState.COMMIT_MESSAGE
            : body.equals("rollback") ? LocalTransactionState.ROLLBACK_MESSAGE : LocalTransactionState.UNKNOW;
    }

    public LocalTransactionState checkLocalTransaction(MessageExt m) {
        return new String(m.getBody()).equals("orphan") ? LocalTransactionState.COMMIT_MESSAGE : LocalTransactionState.UNKNOW;
    }
}
