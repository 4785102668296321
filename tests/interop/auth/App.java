import castor.Protocol;
import castor.Push;

import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;

/** A producer and a push consumer that sign their requests. run.py describes the commands. */
public class App {
    public static void main(String[] args) throws Exception {
        System.setProperty("rocketmq.namesrv.addr", args[0]);
        String name = args[2];
        AclClientRPCHook hook = new AclClientRPCHook(new SessionCredentials(name, args[3]));
        DefaultMQProducer producer = new DefaultMQProducer(name, hook);
        producer.setSendMsgTimeout(20_000);
        producer.start();
        Protocol.serve(words -> {
            if (words[0].equals("send")) {
                return producer.send(new Message(words[1], "\u6807\u7b7e", words[2].getBytes()));
            }
            Push.report(new DefaultMQPushConsumer(words[2], hook, new AllocateMessageQueueAveragely()), words[1], "*");
            return null;
        });
    }
}
