import java.util.List;
import java.util.Set;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.remoting.protocol.body.CMResult;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;
import org.apache.rocketmq.tools.admin.api.TrackType;

/** Makes the admin calls of rocketmq-dashboard and rocketmq-exporter, and checks them against Shop's state. */
record AdminCalls(DefaultMQAdminExt admin, String master, SendResult order) {
    static final long TIMEOUT_MS = 20_000;

    static void check(boolean condition) {
        if (!condition) throw new IllegalStateException("wrong result");
    }

    void run() throws Exception {
        brokers();
        topicsAndGroups();
        messages();
        deadLetters();
        statistics();
        changes();
    }

    static void access(String broker) throws Exception {
        var root = new DefaultMQAdminExt(new AclClientRPCHook(new SessionCredentials("root", "root-secret")));
        root.setInstanceName("root");
        root.start();
        root.createUser(broker, "guest", "first-secret", "Normal");
        root.updateUser(broker, "guest", "second-secret", "Normal", "enable");
        check(root.listUser(broker, "guest").get(0).getPassword().equals("second-secret"));
        check(root.getUser(broker, "guest").getUserType().equals("Normal"));
        root.createAcl(broker, "User:guest", List.of("Topic:orders"), List.of("Pub"), List.of(), "Allow");
        root.updateAcl(broker, "User:guest", List.of("Topic:orders"), List.of("Pub"), List.of(), "Deny");
        check(root.getAcl(broker, "User:guest").getPolicies().get(0).getEntries().get(0).getDecision().equals("Deny"));
        check(root.listAcl(broker, "", "Topic:orders").size() == 2);
        root.deleteAcl(broker, "User:guest", "Topic:orders");
        check(root.listAcl(broker, "", "Topic:orders").size() == 1);
        root.deleteUser(broker, "guest");
        check(root.listUser(broker, "").size() == 2);
        root.shutdown();
    }

    void brokers() throws Exception {
        var group = admin.examineBrokerClusterInfo().getBrokerAddrTable().get("broker-a");
        for (String address : group.getBrokerAddrs().values()) {
            var table = admin.fetchBrokerRuntimeStats(address).getTable();
            for (String key : new String[] {"putTps", "getTotalTps", "getFoundTps", "getTransferredTps"}) {
                check(Double.parseDouble(table.get(key).split(" ")[2]) >= 0);
            }
            check(Long.parseLong(table.get("commitLogMaxOffset")) > 0);
            check(admin.getBrokerConfig(address).getProperty("brokerName").equals("broker-a"));
        }
        Shop.await("the producer", () -> admin.getAllProducerInfo(master).getData().containsKey("shop"));
        check(admin.examineProducerConnectionInfo("shop", "orders").getConnectionSet().size() == 1);
    }

    void topicsAndGroups() throws Exception {
        check(admin.fetchAllTopicList().getTopicList().contains("invoices"));
        check(admin.getAllTopicConfig(master, TIMEOUT_MS).getTopicConfigTable().containsKey("invoices"));
        check(admin.examineTopicRouteInfo("invoices").getQueueDatas().get(0).getReadQueueNums() == 4);
        check(admin.examineTopicConfig(master, "invoices").getWriteQueueNums() == 4);
        var queues = admin.examineTopicStats("invoices").getOffsetTable().values();
        check(queues.stream().mapToLong(q -> q.getMaxOffset()).sum() == Shop.INVOICES);
        check(admin.queryTopicConsumeByWho("invoices").getGroupList().equals(Set.of("archive", "billing")));
        check(admin.getAllSubscriptionGroup(master, TIMEOUT_MS).getSubscriptionGroupTable().containsKey("archive"));
        check(admin.examineSubscriptionGroupConfig(master, "archive").getRetryMaxTimes() == 16);
        check(admin.examineConsumeStats("archive").computeTotalDiff() == Shop.INVOICES);
        check(admin.examineConsumeStats("archive", "invoices").getOffsetTable().size() == 4);
    }

    void messages() throws Exception {
        var message = admin.viewMessage("orders", order.getOffsetMsgId());
        check(message.getKeys().equals("order-1001"));
        check(admin.queryMessage("orders", "order-1001", 64, 0, Long.MAX_VALUE).getMessageList().size() == 1);
        Shop.await("the track", () -> admin.messageTrackDetail(message).get(0).getTrackType() == TrackType.CONSUMED);
        Shop.await("the trace", () -> !admin.queryMessage(
            "RMQ_SYS_TRACE_TOPIC", order.getMsgId(), 64, 0, Long.MAX_VALUE).getMessageList().isEmpty());
        var clients = admin.examineConsumerConnectionInfo("shipping").getConnectionSet();
        String client = clients.iterator().next().getClientId();
        check(admin.getConsumerRunningInfo("shipping", client, false).getStatusTable().containsKey("orders"));
        var result = admin.consumeMessageDirectly("shipping", client, "orders", order.getOffsetMsgId());
        check(result.getConsumeResult() == CMResult.CR_SUCCESS);
    }

    @SuppressWarnings("deprecation") // The dashboard uses this consumer.
    void deadLetters() throws Exception {
        var reader = new DefaultMQPullConsumer("TOOLS_CONSUMER");
        reader.start();
        var queue = reader.fetchSubscribeMessageQueues("%DLQ%billing").iterator().next();
        var found = reader.pull(queue, "*", reader.searchOffset(queue, 0), 32).getMsgFoundList();
        check(found.get(0).getProperty("RETRY_TOPIC").equals("invoices"));
        reader.shutdown();
    }

    void statistics() throws Exception {
        String[][] items = {
            {"TOPIC_PUT_NUMS", "orders"}, {"TOPIC_PUT_SIZE", "orders"},
            {"GROUP_GET_NUMS", "orders@shipping"}, {"GROUP_GET_SIZE", "orders@shipping"},
            {"BROKER_PUT_NUMS", "DefaultCluster"}, {"BROKER_GET_NUMS", "DefaultCluster"},
        };
        for (String[] i : items) {
            Shop.await(i[0], () -> admin.viewBrokerStatsData(master, i[0], i[1]).getStatsMinute().getSum() > 0);
        }
        // These may have left the window. An item that was never counted throws an exception.
        var sentBack = admin.viewBrokerStatsData(master, "SNDBCK_PUT_NUMS", "invoices@billing");
        check(sentBack.getStatsMinute().getSum() <= Shop.INVOICES);
    }

    void changes() throws Exception {
        var offsets = admin.resetOffsetByTimestamp("invoices", "archive", System.currentTimeMillis(), true);
        check(offsets.values().stream().mapToLong(Long::longValue).sum() == Shop.INVOICES);
        check(admin.resetOffsetByTimestampOld("archive", "invoices", 0, true).size() == 4);
        Shop.createGroup("temporary");
        admin.deleteSubscriptionGroup(master, "temporary", true);
        check(admin.examineSubscriptionGroupConfig(master, "temporary") == null);
        admin.deleteTopicInBroker(Set.of(master), "%RETRY%temporary");
        admin.deleteTopicInNameServer(Set.of(admin.getNamesrvAddr()), "%RETRY%temporary");
        Shop.await("the deletion", () -> !admin.fetchAllTopicList().getTopicList().contains("%RETRY%temporary"));
    }
}
