import castor.Protocol;
import castor.Push;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.function.Predicate;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.common.message.*;
import org.apache.rocketmq.remoting.protocol.subscription.SubscriptionGroupConfig;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/** The applications that the console shows. */
public class Shop {
    static final int INVOICES = 60;
    static final DefaultMQAdminExt admin = new DefaultMQAdminExt(20_000);
    static final Set<String> billed = ConcurrentHashMap.newKeySet();
    static final Set<String> packed = ConcurrentHashMap.newKeySet();
    static volatile boolean repaired, restocked;
    static SendResult order;

    public static void main(String[] args) {
        Protocol.serve(words -> {
            switch (words[0]) {
                case "start" -> start();
                case "stopParcels" -> Parcels.stop();
                case "repair" -> repaired = true;
                case "restock" -> restocked = true;
                case "awaitPacked" -> await(words[1], () -> packed.remove(words[1]));
                case "awaitInvoices" -> await("all invoices", () -> billed.size() == INVOICES);
                case "adminCalls" -> new AdminCalls(admin, master(), order).run();
                case "accessCalls" -> AdminCalls.access(words[1]);
                default -> throw new IllegalArgumentException("unknown command");
            }
            return null;
        });
    }

    static void await(String name, Callable<Boolean> condition) throws InterruptedException {
        Exception last = null;
        for (long end = System.nanoTime() + 40_000_000_000L; System.nanoTime() < end; Thread.sleep(100)) {
            try {
                if (condition.call()) return;
            } catch (Exception e) {
                last = e;
            }
        }
        throw new IllegalStateException("timed out waiting for " + name + ": " + last);
    }

    static String master() throws Exception {
        return admin.examineBrokerClusterInfo().getBrokerAddrTable().get("broker-a").getBrokerAddrs().get(0L);
    }

    static void createTopic(String name, int queues) throws Exception {
        admin.createAndUpdateTopicConfig(master(), new TopicConfig(name, queues, queues, 6));
        await(name, () -> admin.examineTopicRouteInfo(name) != null);
    }

    static void createGroup(String name) throws Exception {
        var group = new SubscriptionGroupConfig();
        group.setGroupName(name);
        admin.createAndUpdateSubscriptionGroupConfig(master(), group);
        createTopic("%RETRY%" + name, 1);
    }

    static void consume(String group, String topic, String tag, Predicate<MessageExt> accept) throws Exception {
        createGroup(group);
        var consumer = new DefaultMQPushConsumer(group, group.equals("shipping"), null);
        consumer.setInstanceName(group + "-" + tag);
        consumer.setConsumeThreadMin(1);
        consumer.setMaxReconsumeTimes(0);
        Push.start(consumer, topic, tag, accept);
    }

    static void start() throws Exception {
        admin.start();
        await("a master", () -> master() != null);
        for (String topic : new String[] {"orders", "invoices", "payments", "checkout"}) createTopic(topic, 4);
        createTopic("library", 1);
        createGroup("archive");
        admin.updateConsumeOffset(master(), "archive", new MessageQueue("invoices", "broker-a", 0), 0);
        consume("shipping", "orders", "paid", m -> true);
        consume("audit", "payments", "card", m -> true);
        consume("audit", "payments", "cash", m -> true);
        consume("billing", "invoices", "due",
            m -> repaired && m.getTopic().equals("invoices") && billed.add(m.getKeys()));
        consume("warehouse", "checkout", "paid",
            m -> restocked && m.getTopic().equals("checkout") && packed.add(m.getKeys()));
        produce();
        Parcels.start();
    }

    /** None of these orders reaches the warehouse, each for another reason. */
    static void sendLostOrders(TransactionMQProducer producer, byte[] json) throws Exception {
        var timer = new Message("checkout", "paid", "order-2001", json);
        timer.setDeliverTimeMs(System.currentTimeMillis() + 3_600_000);
        producer.send(timer);
        producer.sendMessageInTransaction(
            new Message("checkout", "paid", "order-2002", json), LocalTransactionState.ROLLBACK_MESSAGE);
        producer.send(new Message("checkout", "draft", "order-2003", json));
        producer.send(new Message("checkout", "paid", "order-2004", json));
    }

    static void produce() throws Exception {
        var producer = new TransactionMQProducer("shop", null, true, null);
        producer.setSendMsgTimeout(20_000);
        producer.setHeartbeatBrokerInterval(1000);
        producer.setTransactionListener(new TransactionListener() {
            public LocalTransactionState executeLocalTransaction(Message m, Object verdict) {
                return (LocalTransactionState) verdict;
            }

            public LocalTransactionState checkLocalTransaction(MessageExt m) {
                return LocalTransactionState.UNKNOW;
            }
        });
        producer.start();
        byte[] json = "{\"order\":9007199254740993,\"items\":[\"tea\",\"cups\"]}".getBytes();
        order = producer.send(new Message("orders", "paid", "order-1001", json));
        for (int i = 0; i < INVOICES; i++) {
            producer.send(new Message("invoices", "due", "invoice-" + i, ("invoice " + i).getBytes()));
        }
        var reminder = new Message("payments", "", "reminder-7", "reminder".getBytes());
        reminder.setDelayTimeSec(3600);
        producer.send(reminder);
        producer.sendMessageInTransaction(
            new Message("payments", "", "undecided-7", "undecided".getBytes()), LocalTransactionState.UNKNOW);
        sendLostOrders(producer, json);
        Executors.newScheduledThreadPool(1).scheduleWithFixedDelay(() -> {
            try {
                producer.send(new Message("orders", "paid", json));
            } catch (Exception e) {
                // This traffic only feeds the plots, and continues after the failover.
            }
        }, 0, 100, TimeUnit.MILLISECONDS);
    }
}
