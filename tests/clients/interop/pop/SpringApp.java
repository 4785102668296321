import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.spring.annotation.RocketMQMessageListener;
import org.apache.rocketmq.spring.autoconfigure.RocketMQAutoConfiguration;
import org.apache.rocketmq.spring.core.RocketMQListener;
import org.apache.rocketmq.spring.core.RocketMQPushConsumerLifecycleListener;
import org.apache.rocketmq.spring.core.RocketMQTemplate;
import org.springframework.boot.SpringApplication;

/** The Spring Boot starter. It has only a push consumer, which must be started before a send. */
public class SpringApp extends App {
    private static final SpringApp APP = new SpringApp();
    private RocketMQTemplate template;

    public static void main(String[] args) throws Exception {
        System.setProperty("rocketmq.name-server", args[0]);
        APP.serve();
    }

    @Override
    String execute(String[] words) {
        if (words[0].equals("push")) {
            template = new SpringApplication(Listener.class, RocketMQAutoConfiguration.class)
                .run("--topic=" + words[1], "--rocketmq.producer.group=producers").getBean(RocketMQTemplate.class);
        }
        for (int i = 2; i < words.length; i++) {
            template.syncSend(words[1], words[i], 20_000);
        }
        return "";
    }

    @RocketMQMessageListener(topic = "${topic}", consumerGroup = "${topic}", tlsEnable = "${tls.enable:false}")
    public static class Listener implements RocketMQListener<MessageExt>, RocketMQPushConsumerLifecycleListener {
        public void prepareStart(DefaultMQPushConsumer consumer) {
            consumer.setClientRebalance(false);
        }

        public void onMessage(MessageExt message) {
            if (!APP.consume(new String(message.getBody()), message.getReconsumeTimes())) {
                throw new IllegalStateException("the first delivery fails");
            }
        }
    }
}
