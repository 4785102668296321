package castor;

import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.remoting.RPCHook;

/** The users of tests/lib/recommended.py, for the remoting clients 4.9 and 5. On an open cluster they are null. */
public final class User {
    public static final RPCHook SIGNER = signer("APP");
    public static final RPCHook ADMIN = signer("ADMIN");

    public static DefaultMQPushConsumer pushConsumer(String group) {
        return new DefaultMQPushConsumer(group, SIGNER, new AllocateMessageQueueAveragely());
    }

    private static RPCHook signer(String role) {
        String name = System.getenv(role + "_USER"), password = System.getenv(role + "_PASSWORD");
        return name == null ? null : new AclClientRPCHook(new SessionCredentials(name, password));
    }
}
