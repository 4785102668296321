import castor.Protocol;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.message.Message;

/** A producer and a push consumer of the remoting client, with default settings. */
public class Remoting {
    public static void main(String[] args) throws Exception {
        var user = new AclClientRPCHook(new SessionCredentials("shop", "shop-secret"));
        var consumer = new DefaultMQPushConsumer("shop", user);
        consumer.setNamesrvAddr(args[0]);
        consumer.subscribe("orders", "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            messages.forEach(m -> Protocol.report("received", new String(m.getBody())));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        var producer = new DefaultMQProducer("shop-producer", user);
        producer.setNamesrvAddr(args[0]);
        producer.start();
        Load.serve("remoting", body -> {
            SendStatus status = producer.send(new Message("orders", body.getBytes())).getSendStatus();
            if (status != SendStatus.SEND_OK) throw new IllegalStateException(status.name());
        });
    }
}
