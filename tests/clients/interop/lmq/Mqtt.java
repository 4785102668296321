import castor.Protocol;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.apache.rocketmq.client.consumer.AckCallback;
import org.apache.rocketmq.client.consumer.AckResult;
import org.apache.rocketmq.client.consumer.PopCallback;
import org.apache.rocketmq.client.consumer.PopResult;
import org.apache.rocketmq.client.impl.CommunicationMode;
import org.apache.rocketmq.client.impl.MQClientAPIImpl;
import org.apache.rocketmq.client.impl.consumer.PullResultExt;
import org.apache.rocketmq.client.impl.factory.MQClientInstance;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.constant.ConsumeInitMode;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageConst;
import org.apache.rocketmq.common.message.MessageDecoder;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.common.sysflag.PullSysFlag;
import org.apache.rocketmq.remoting.protocol.header.AckMessageRequestHeader;
import org.apache.rocketmq.remoting.protocol.header.ExtraInfoUtil;
import org.apache.rocketmq.remoting.protocol.header.PopMessageRequestHeader;
import org.apache.rocketmq.remoting.protocol.header.PullMessageRequestHeader;
import org.apache.rocketmq.remoting.protocol.header.QueryConsumerOffsetRequestHeader;
import org.apache.rocketmq.remoting.protocol.header.UpdateConsumerOffsetRequestHeader;

/** Makes the calls of rocketmq-mqtt with the official client. It finds the broker by the parent topic. */
@SuppressWarnings("deprecation")
public class Mqtt {
    private static final String PARENT = "Home", BROKER = "broker-a";
    private static final long TIMEOUT = 20_000;
    private final DefaultMQProducer producer = new DefaultMQProducer("mqtt");
    private final Map<String, MessageExt> popped = new HashMap<>();

    public static void main(String[] args) throws Exception {
        Mqtt mqtt = new Mqtt();
        mqtt.producer.setNamesrvAddr(args[0]);
        mqtt.producer.setSendMsgTimeout((int) TIMEOUT);
        mqtt.producer.start();
        Protocol.serve(mqtt::run);
    }

    /** The words are a command, a list of LMQs, and arguments. */
    private Object run(String[] words) throws Exception {
        MQClientInstance client = producer.getDefaultMQProducerImpl().getMqClientFactory();
        client.updateTopicRouteInfoFromNameServer(PARENT);
        MQClientAPIImpl api = client.getMQClientAPIImpl();
        String address = client.findBrokerAddressInPublish(BROKER), queue = words[1];
        switch (words[0]) {
            case "send":
                return producer.send(message(queue, words[2])).getSendStatus();
            case "batch":
                return producer.send(List.of(message(queue, words[2]), message(queue, words[3]))).getSendStatus();
            case "pull":
                return pull(api, address, queue);
            case "end":
                return api.getMaxOffset(address, new MessageQueue(queue, BROKER, 0), TIMEOUT);
            case "commit":
                UpdateConsumerOffsetRequestHeader commit = new UpdateConsumerOffsetRequestHeader();
                commit.setTopic(queue);
                commit.setQueueId(0);
                commit.setConsumerGroup(words[2]);
                commit.setCommitOffset(Long.valueOf(words[3]));
                api.updateConsumerOffset(address, commit, TIMEOUT);
                return "";
            case "offset":
                QueryConsumerOffsetRequestHeader query = new QueryConsumerOffsetRequestHeader();
                query.setTopic(queue);
                query.setQueueId(0);
                query.setConsumerGroup(words[2]);
                return api.queryConsumerOffset(address, query, TIMEOUT);
            case "pop":
                return pop(api, address, queue, Long.parseLong(words[2]));
            default:
                return ack(api, address, queue, popped.get(words[2]));
        }
    }

    private static Message message(String queues, String body) {
        Message message = new Message(PARENT, body.getBytes(StandardCharsets.UTF_8));
        message.putUserProperty(MessageConst.PROPERTY_INNER_MULTI_DISPATCH, queues);
        return message;
    }

    private static String text(MessageExt message) {
        return new String(message.getBody(), StandardCharsets.UTF_8);
    }

    /** Returns each body with the offset that the record states for the LMQ. */
    private static String pull(MQClientAPIImpl api, String address, String queue) throws Exception {
        PullMessageRequestHeader header = new PullMessageRequestHeader();
        header.setConsumerGroup("CID_RMQ_SYS_LMQ_PULL");
        header.setTopic(queue);
        header.setQueueId(0);
        header.setQueueOffset(0L);
        header.setMaxMsgNums(32);
        header.setSysFlag(PullSysFlag.buildSysFlag(false, false, true, false));
        header.setCommitOffset(0L);
        header.setSuspendTimeoutMillis(5000L);
        header.setSubscription("*");
        header.setSubVersion(0L);
        header.setExpressionType("TAG");
        byte[] records = ((PullResultExt) api.pullMessage(address, header, TIMEOUT, CommunicationMode.SYNC, null))
            .getMessageBinary();
        List<String> found = new ArrayList<>();
        for (MessageExt m : MessageDecoder.decodes(java.nio.ByteBuffer.wrap(records == null ? new byte[0] : records))) {
            int i = Arrays.asList(m.getProperty(MessageConst.PROPERTY_INNER_MULTI_DISPATCH).split(",")).indexOf(queue);
            found.add(text(m) + "@" + m.getProperty(MessageConst.PROPERTY_INNER_MULTI_QUEUE_OFFSET).split(",")[i]);
        }
        return String.join(" ", found);
    }

    /** Serves a shared subscription. It returns each body with its number of retries. */
    private String pop(MQClientAPIImpl api, String address, String queue, long invisibleMs) throws Exception {
        PopMessageRequestHeader header = new PopMessageRequestHeader();
        header.setConsumerGroup("shared");
        header.setTopic(queue);
        header.setQueueId(0);
        header.setMaxMsgNums(32);
        header.setInvisibleTime(invisibleMs);
        header.setInitMode(ConsumeInitMode.MAX);
        header.setExpType("TAG");
        header.setExp("*");
        header.setPollTime(1000);
        header.setBornTime(System.currentTimeMillis());
        CompletableFuture<PopResult> result = new CompletableFuture<>();
        api.popMessageAsync(BROKER, address, header, TIMEOUT, new PopCallback() {
            public void onSuccess(PopResult r) { result.complete(r); }
            public void onException(Throwable e) { result.completeExceptionally(e); }
        });
        List<String> found = new ArrayList<>();
        for (MessageExt m : result.get().getMsgFoundList() == null ? List.<MessageExt>of()
                                                                   : result.get().getMsgFoundList()) {
            popped.put(text(m), m);
            found.add(text(m) + "#" + m.getReconsumeTimes());
        }
        return String.join(" ", found);
    }

    private static Object ack(MQClientAPIImpl api, String address, String queue, MessageExt m) throws Exception {
        String handle = m.getProperty(MessageConst.PROPERTY_POP_CK);
        String[] parts = ExtraInfoUtil.split(handle);
        AckMessageRequestHeader header = new AckMessageRequestHeader();
        header.setConsumerGroup("shared");
        header.setTopic(ExtraInfoUtil.getRealTopic(parts, queue, "shared"));
        header.setQueueId(ExtraInfoUtil.getQueueId(parts));
        header.setOffset(ExtraInfoUtil.getQueueOffset(parts));
        header.setExtraInfo(handle);
        CompletableFuture<AckResult> result = new CompletableFuture<>();
        api.ackMessageAsync(address, TIMEOUT, new AckCallback() {
            public void onSuccess(AckResult r) { result.complete(r); }
            public void onException(Throwable e) { result.completeExceptionally(e); }
        }, header);
        return result.get().getStatus();
    }
}
