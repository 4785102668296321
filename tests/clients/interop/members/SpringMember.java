import castor.Protocol;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.spring.annotation.RocketMQMessageListener;
import org.apache.rocketmq.spring.autoconfigure.RocketMQAutoConfiguration;
import org.apache.rocketmq.spring.core.RocketMQListener;
import org.apache.rocketmq.spring.core.RocketMQPushConsumerLifecycleListener;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;

/** Push consumers of the Spring Boot starter, each in an application of its own. run.py describes the commands. */
public final class SpringMember {
    public static void main(String[] args) {
        Protocol.serve(words -> {
            new SpringApplication(Listener.class, RocketMQAutoConfiguration.class).run(
                "--rocketmq.name-server=" + args[0], "--group=" + words[1], "--instance=" + words[2],
                "--topic=" + words[4], "--filter=" + words[5], "--logging.level.root=error",
                "--spring.main.banner-mode=off");
            return null;
        });
    }

    @RocketMQMessageListener(topic = "${topic}", consumerGroup = "${group}", selectorExpression = "${filter}")
    public static class Listener implements RocketMQListener<String>, RocketMQPushConsumerLifecycleListener {
        @Value("${group}")
        private String group;
        @Value("${instance}")
        private String instance;

        public void prepareStart(DefaultMQPushConsumer consumer) {
            consumer.setInstanceName(instance);
            consumer.setPollNameServerInterval(1000);
            consumer.setHeartbeatBrokerInterval(3000);
            consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        }

        public void onMessage(String body) {
            Protocol.report(group, body);
        }
    }
}
