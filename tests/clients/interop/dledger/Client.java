import castor.Protocol;
import java.util.ArrayList;
import java.util.List;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/** The official clients. */
@SuppressWarnings("deprecation")
public class Client implements TransactionListener {
    private static final String TOPIC = "Orders";
    private final TransactionMQProducer producer = new TransactionMQProducer("writers");
    private final DefaultMQPullConsumer consumer = new DefaultMQPullConsumer("auditors");
    private final DefaultMQAdminExt admin = new DefaultMQAdminExt(20_000);

    public static void main(String[] args) throws Exception {
        System.setProperty("rocketmq.namesrv.addr", args[0]);
        Client client = new Client();
        client.producer.setTransactionListener(client);
        client.producer.setSendMsgTimeout(20_000);
        client.producer.setHeartbeatBrokerInterval(1000);
        client.producer.start();
        client.consumer.start();
        client.admin.start();
        Protocol.serve(client::run);
    }

    private Object run(String[] words) throws Exception {
        Message message = message(words[1]);
        switch (words[0]) {
            case "read":
                return read(new MessageQueue(TOPIC, words[1], 0));
            case "route":
                return producer.fetchPublishMessageQueues(words[1]).size();
            case "addBroker":
                admin.addBrokerToContainer(words[1], words[2]);
                return "";
            case "removeBroker":
                admin.removeBrokerFromContainer(words[1], words[2], words[3], Long.parseLong(words[4]));
                return "";
            case "batch":
                return producer.send(List.of(message, message(words[2]))).getSendStatus();
            case "transaction":
                return producer.sendMessageInTransaction(message, words[1]).getSendStatus();
            case "delay":
                message.setDelayTimeLevel(1);
                break;
            case "timer":
                message.setDelayTimeSec(Long.parseLong(words[2]));
                break;
            default:
        }
        return producer.send(message).getSendStatus();
    }

    private static Message message(String name) {
        return new Message(TOPIC, (name + " ".repeat(3000)).getBytes());
    }

    /** Returns OFFSET:NAME for every message of a queue. */
    private String read(MessageQueue queue) throws Exception {
        List<String> found = new ArrayList<>();
        PullResult result = consumer.pull(queue, "*", 0, 32);
        for (; result.getMsgFoundList() != null; result = consumer.pull(queue, "*", result.getNextBeginOffset(), 32)) {
            result.getMsgFoundList().forEach(m -> found.add(m.getQueueOffset() + ":" + new String(m.getBody()).trim()));
        }
        return String.join(" ", found);
    }

    @Override
    public LocalTransactionState executeLocalTransaction(Message message, Object state) {
        return LocalTransactionState.valueOf((String) state);
    }

    @Override
    public LocalTransactionState checkLocalTransaction(MessageExt message) {
        return LocalTransactionState.COMMIT_MESSAGE;
    }
}
