import castor.User;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.apache.rocketmq.client.consumer.AckCallback;
import org.apache.rocketmq.client.consumer.AckResult;
import org.apache.rocketmq.client.consumer.AckStatus;
import org.apache.rocketmq.client.consumer.PopCallback;
import org.apache.rocketmq.client.consumer.PopResult;
import org.apache.rocketmq.client.consumer.PopStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.impl.MQClientAPIImpl;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.protocol.header.AckMessageRequestHeader;
import org.apache.rocketmq.remoting.protocol.header.ChangeInvisibleTimeRequestHeader;
import org.apache.rocketmq.remoting.protocol.header.ExtraInfoUtil;
import org.apache.rocketmq.remoting.protocol.header.PopMessageRequestHeader;

/** The remoting client. Its argument is the name server. */
public class RemotingApp extends App {
    private static final long TIMEOUT_MS = 20_000;

    private final DefaultMQProducer producer = new DefaultMQProducer("producers", User.SIGNER);
    private final Map<String, String> handles = new HashMap<>();
    private MQClientAPIImpl api;

    public static void main(String[] args) throws Exception {
        var app = new RemotingApp();
        app.producer.setNamesrvAddr(args[0]);
        app.producer.setSendMsgTimeout((int) TIMEOUT_MS);
        app.producer.start();
        app.api = app.producer.getDefaultMQProducerImpl().getMqClientFactory().getMQClientAPIImpl();
        app.serve();
    }

    @Override
    String execute(String[] words) throws Exception {
        String topic = words[1];
        var rest = Arrays.asList(words).subList(2, words.length);
        var broker = api.getTopicRouteInfoFromNameServer(topic, TIMEOUT_MS).getBrokerDatas().get(0);
        String address = broker.selectBrokerAddr();
        switch (words[0]) {
            case "send" -> send(new MessageQueue(topic, broker.getBrokerName(), 0), rest);
            case "ack" -> ack(address, topic, rest.stream().map(handles::get).toList());
            case "change" -> change(address, topic, words[2], Long.parseLong(words[3]));
            case "push" -> push(topic);
            default -> {
                return pop(broker.getBrokerName(), address, topic, Integer.parseInt(words[2]));
            }
        }
        return "";
    }

    private void send(MessageQueue queue, List<String> bodies) throws Exception {
        for (String body : bodies) {
            var message = new Message(queue.getTopic(), body.getBytes());
            if (queue.getTopic().endsWith("PRIORITY")) {
                message.setPriority(Integer.parseInt(body));
            }
            producer.send(message, queue);
        }
    }

    private String pop(String brokerName, String address, String topic, int count) throws Exception {
        var header = new PopMessageRequestHeader();
        header.setConsumerGroup(topic);
        header.setTopic(topic);
        header.setQueueId(-1);
        header.setMaxMsgNums(count);
        header.setInvisibleTime(600_000);
        header.setPollTime(300);
        header.setInitMode(1);
        header.setOrder(topic.endsWith("FIFO"));
        var result = new CompletableFuture<PopResult>();
        api.popMessageAsync(brokerName, address, header, TIMEOUT_MS, new PopCallback() {
            public void onSuccess(PopResult popped) {
                result.complete(popped);
            }

            public void onException(Throwable e) {
                result.completeExceptionally(e);
            }
        });
        var deliveries = new ArrayList<String>();
        if (result.get().getPopStatus() == PopStatus.FOUND) {
            for (MessageExt message : result.get().getMsgFoundList()) {
                String body = new String(message.getBody());
                handles.put(body, message.getProperty("POP_CK"));
                deliveries.add(body + "#" + message.getReconsumeTimes());
            }
        }
        return String.join(" ", deliveries);
    }

    private void ack(String address, String topic, List<String> list) throws Exception {
        var outcome = new Outcome();
        if (list.size() > 1) {
            api.batchAckMessageAsync(address, TIMEOUT_MS, outcome, topic, topic, list);
        } else {
            String[] fields = ExtraInfoUtil.split(list.get(0));
            var header = new AckMessageRequestHeader();
            header.setConsumerGroup(topic);
            header.setTopic(ExtraInfoUtil.getRealTopic(fields, topic, topic));
            header.setQueueId(ExtraInfoUtil.getQueueId(fields));
            header.setOffset(ExtraInfoUtil.getQueueOffset(fields));
            header.setExtraInfo(list.get(0));
            api.ackMessageAsync(address, TIMEOUT_MS, outcome, header);
        }
        outcome.get();
    }

    private void change(String address, String topic, String body, long invisibleMs) throws Exception {
        String[] fields = ExtraInfoUtil.split(handles.get(body));
        var header = new ChangeInvisibleTimeRequestHeader();
        header.setConsumerGroup(topic);
        header.setTopic(ExtraInfoUtil.getRealTopic(fields, topic, topic));
        header.setQueueId(ExtraInfoUtil.getQueueId(fields));
        header.setOffset(ExtraInfoUtil.getQueueOffset(fields));
        header.setExtraInfo(handles.get(body));
        header.setInvisibleTime(invisibleMs);
        var outcome = new Outcome();
        api.changeInvisibleTimeAsync(ExtraInfoUtil.getBrokerName(fields), address, header, TIMEOUT_MS, outcome);
        handles.put(body, outcome.get().getExtraInfo());
    }

    private void push(String topic) throws Exception {
        var consumer = User.pushConsumer(topic);
        consumer.setNamesrvAddr(producer.getNamesrvAddr());
        consumer.setClientRebalance(false);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) ->
            consume(new String(messages.get(0).getBody()), messages.get(0).getReconsumeTimes())
                ? ConsumeConcurrentlyStatus.CONSUME_SUCCESS : ConsumeConcurrentlyStatus.RECONSUME_LATER);
        consumer.start();
    }

    private static class Outcome extends CompletableFuture<AckResult> implements AckCallback {
        public void onSuccess(AckResult result) {
            if (result.getStatus() == AckStatus.OK) {
                complete(result);
            } else {
                onException(new IllegalStateException(result.toString()));
            }
        }

        public void onException(Throwable e) {
            completeExceptionally(e);
        }
    }
}
