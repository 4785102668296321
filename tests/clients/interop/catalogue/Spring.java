import castor.Protocol;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.spring.annotation.RocketMQMessageListener;
import org.apache.rocketmq.spring.autoconfigure.RocketMQAutoConfiguration;
import org.apache.rocketmq.spring.core.RocketMQListener;
import org.apache.rocketmq.spring.core.RocketMQPushConsumerLifecycleListener;
import org.apache.rocketmq.spring.core.RocketMQTemplate;
import org.springframework.boot.SpringApplication;
import org.springframework.context.ConfigurableApplicationContext;

/** One application of the Spring Boot starter, with three listeners. world.py describes the commands. */
public final class Spring {
    private static ConfigurableApplicationContext context;

    public static void main(String[] args) {
        Protocol.serve(words -> {
            var o = new Options(words);
            switch (words[0]) {
                case "start" -> {
                    context = new SpringApplication(Orders.class, Refunds.class, Audit.class,
                        RocketMQAutoConfiguration.class).run("--rocketmq.name-server=" + args[0],
                        "--rocketmq.producer.group=spring", "--rocketmq.producer.send-message-timeout=30000",
                        "--logging.level.root=error", "--spring.main.banner-mode=off");
                    o.started(context);
                }
                case "send" -> o.list("bodies").forEach(body ->
                    context.getBean(RocketMQTemplate.class).syncSend(o.get("topic") + ":" + o.get("tag"), body));
                case "stop" -> o.stop().join();
                default -> throw new IllegalArgumentException(words[0]);
            }
            return null;
        });
    }

    /** Reports under the name of its class, and fails each body that begins with "fails" once. */
    abstract static class Listener implements RocketMQPushConsumerLifecycleListener {
        private final Set<String> seen = ConcurrentHashMap.newKeySet();

        public void prepareStart(DefaultMQPushConsumer consumer) {
            consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        }

        public void onMessage(String body) {
            Protocol.report("Spring" + getClass().getSimpleName(), body);
            if (body.startsWith("fails") && seen.add(body)) throw new IllegalStateException(body);
        }
    }

    @RocketMQMessageListener(topic = "SpringOrders", consumerGroup = "SpringShop", delayLevelWhenNextConsume = 1,
        tlsEnable = "${tls.enable:false}")
    public static class Orders extends Listener implements RocketMQListener<String> {}

    @RocketMQMessageListener(topic = "SpringRefunds", consumerGroup = "SpringShop", delayLevelWhenNextConsume = 1,
        tlsEnable = "${tls.enable:false}")
    public static class Refunds extends Listener implements RocketMQListener<String> {}

    @RocketMQMessageListener(topic = "SpringOrders", consumerGroup = "SpringAudit", delayLevelWhenNextConsume = 1,
        tlsEnable = "${tls.enable:false}")
    public static class Audit extends Listener implements RocketMQListener<String> {}
}
