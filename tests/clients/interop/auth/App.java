import castor.Protocol;
import castor.Push;

import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.utils.MessageUtil;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;

/** A producer and a push consumer that sign their requests. run.py describes the commands. */
public class App {
    static final int PUSH_REPLY_MESSAGE_TO_CLIENT = 326;

    public static void main(String[] args) throws Exception {
        System.setProperty("rocketmq.namesrv.addr", args[0]);
        String name = args[2];
        AclClientRPCHook hook = new AclClientRPCHook(new SessionCredentials(name, args[3])) {
            @Override
            public void doBeforeRequest(String address, RemotingCommand request) {
                if (request.getCode() == PUSH_REPLY_MESSAGE_TO_CLIENT) {
                    Protocol.report("pushed", new String(request.getBody()));
                } else {
                    super.doBeforeRequest(address, request);
                }
            }
        };
        DefaultMQProducer producer = new DefaultMQProducer(name, hook);
        producer.setSendMsgTimeout(20_000);
        producer.setInstanceName("app"); // The producers of all users have the same client id.
        producer.setHeartbeatBrokerInterval(500);
        producer.start();
        Protocol.serve(words -> {
            Message message = new Message(words[1], "\u6807\u7b7e", words[2].getBytes());
            if (words[0].equals("send")) return producer.send(message);
            if (words[0].equals("request")) return new String(producer.request(message, 40_000).getBody());
            DefaultMQPushConsumer consumer =
                new DefaultMQPushConsumer(words[2], hook, new AllocateMessageQueueAveragely());
            if (words[0].equals("respond")) Push.start(consumer, words[1], "*", request -> respond(producer, request));
            else Push.report(consumer, words[1], "*");
            return null;
        });
    }

    static boolean respond(DefaultMQProducer producer, Message request) {
        try {
            producer.send(MessageUtil.createReplyMessage(request, ("re:" + new String(request.getBody())).getBytes()));
            return true;
        } catch (Exception error) {
            error.printStackTrace();
            return false;
        }
    }
}
