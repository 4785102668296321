import castor.Protocol;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.client.producer.selector.SelectMessageQueueByHash;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;

/**
 * A keyed producer and a push consumer, which is orderly or, for the topic Pop, pops. The arguments are the
 * name server and the topic.
 */
public class RemotingKeyed extends Keyed {
    private final DefaultMQProducer producer = new DefaultMQProducer("keyed");
    private String topic;

    public static void main(String[] args) throws Exception {
        var app = new RemotingKeyed();
        app.topic = args[1];
        var consumer = new DefaultMQPushConsumer(app.topic);
        consumer.setNamesrvAddr(args[0]);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(app.topic, "*");
        if (app.topic.equals("Pop")) {
            consumer.setClientRebalance(false);
            consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                messages.forEach(message -> Protocol.report("got", new String(message.getBody())));
                return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
        } else {
            consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
                messages.forEach(message -> Protocol.report("got", new String(message.getBody())));
                return ConsumeOrderlyStatus.SUCCESS;
            });
        }
        consumer.start();
        app.producer.setNamesrvAddr(args[0]);
        app.producer.setSendMsgTimeout(20_000);
        app.producer.start();
        app.serve();
    }

    @Override
    void send(int key, String body) throws Exception {
        var result = producer.send(new Message(topic, body.getBytes()), new SelectMessageQueueByHash(), key);
        if (result.getSendStatus() != SendStatus.SEND_OK) {
            throw new Exception(result.toString());
        }
    }
}
