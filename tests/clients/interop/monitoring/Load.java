import castor.Protocol;
import castor.Push;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;

/** Sends COUNT messages for each command "TAG COUNT", and consumes all but those tagged "bad". */
public class Load {
    public static void main(String[] args) throws Exception {
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer("billing");
        consumer.setNamesrvAddr(args[0]);
        consumer.setMaxReconsumeTimes(0);
        consumer.setPersistConsumerOffsetInterval(500);
        Push.start(consumer, "orders", "*", m -> !"bad".equals(m.getTags()));

        DefaultMQProducer producer = new DefaultMQProducer("shop");
        producer.setNamesrvAddr(args[0]);
        producer.setHeartbeatBrokerInterval(500);
        producer.setSendMsgTimeout(30_000);
        producer.start();
        Protocol.serve(words -> {
            for (int count = Integer.parseInt(words[1]); count > 0; count--) {
                producer.send(new Message("orders", words[0], new byte[100]));
            }
            return null;
        });
    }
}
