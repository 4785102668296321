package castor.transactions;

import castor.Push;
import castor.User;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/** An application of the Java client, which compiles with versions 4.9 and 5. */
public class Plain extends Driver implements TransactionListener {
    private final TransactionMQProducer producer = new TransactionMQProducer(TOPIC + "-producers", User.SIGNER);

    public static void main(String[] args) throws Exception {
        Plain app = new Plain();
        app.producer.setNamesrvAddr(NAMESRV);
        app.producer.setSendMsgTimeout(15_000);
        app.producer.setTransactionListener(app);
        hurry(app.producer);
        app.producer.start();
        app.serve();
    }

    @Override
    public LocalTransactionState executeLocalTransaction(Message m, Object arg) {
        return state(execute(m.getBody()));
    }

    @Override
    public LocalTransactionState checkLocalTransaction(MessageExt m) {
        return state(check(m.getBody()));
    }

    @Override
    DefaultMQProducer producer() {
        return producer;
    }

    @Override
    SendResult transact(String body) throws Exception {
        return producer.sendMessageInTransaction(message(body), null);
    }

    @Override
    SendResult schedule(String body, long deliverMs) throws Exception {
        Message m = message(body);
        m.getProperties().put("TIMER_DELIVER_MS", Long.toString(deliverMs)); // Version 4.9 has no setter.
        return producer.send(m);
    }

    @Override
    void consume() throws Exception {
        var consumer = User.pushConsumer(TOPIC + "-consumers");
        consumer.setNamesrvAddr(NAMESRV);
        Push.report(consumer, TOPIC, "*");
    }

    @Override
    boolean resume(String id) throws Exception {
        DefaultMQAdminExt admin = new DefaultMQAdminExt(User.ADMIN);
        admin.setNamesrvAddr(NAMESRV);
        admin.start();
        try {
            return admin.resumeCheckHalfMessage("TRANS_CHECK_MAX_TIME_TOPIC", id);
        } finally {
            admin.shutdown();
        }
    }

    private static LocalTransactionState state(Outcome outcome) {
        return switch (outcome) {
            case COMMIT -> LocalTransactionState.COMMIT_MESSAGE;
            case ROLLBACK -> LocalTransactionState.ROLLBACK_MESSAGE;
            case UNKNOWN -> LocalTransactionState.UNKNOW;
        };
    }
}
