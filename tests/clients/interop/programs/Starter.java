import castor.Protocol;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.spring.annotation.RocketMQMessageListener;
import org.apache.rocketmq.spring.autoconfigure.RocketMQAutoConfiguration;
import org.apache.rocketmq.spring.core.RocketMQListener;
import org.apache.rocketmq.spring.core.RocketMQTemplate;
import org.springframework.boot.SpringApplication;

/** A listener and a template of Spring's starter. */
@RocketMQMessageListener(topic = "Starter", consumerGroup = "Starter", tlsEnable = "true")
public class Starter implements RocketMQListener<String> {
    public static void main(String[] args) {
        var template = new SpringApplication(Starter.class, RocketMQAutoConfiguration.class)
            .run("--rocketmq.name-server=" + args[0], "--rocketmq.producer.group=starter")
            .getBean(RocketMQTemplate.class);
        Protocol.serve(words -> {
            var result = template.syncSend(words[1], words[2]);
            if (result.getSendStatus() != SendStatus.SEND_OK) throw new IllegalStateException(result.toString());
            return null;
        });
    }

    public void onMessage(String body) {
        Protocol.report("Starter", body);
    }
}
