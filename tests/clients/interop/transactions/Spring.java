package castor.transactions;

import castor.Push;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.spring.annotation.RocketMQMessageListener;
import org.apache.rocketmq.spring.annotation.RocketMQTransactionListener;
import org.apache.rocketmq.spring.core.RocketMQListener;
import org.apache.rocketmq.spring.core.RocketMQLocalTransactionListener;
import org.apache.rocketmq.spring.core.RocketMQLocalTransactionState;
import org.apache.rocketmq.spring.core.RocketMQTemplate;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.messaging.Message;
import org.springframework.messaging.support.MessageBuilder;
import org.springframework.stereotype.Component;

/** An application of rocketmq-spring-boot-starter. */
@SpringBootApplication(proxyBeanMethods = false)
public class Spring extends Driver {
    @Autowired
    private RocketMQTemplate template;

    public static void main(String[] args) {
        SpringApplication.run(Spring.class, "--rocketmq.name-server=" + NAMESRV,
            "--rocketmq.producer.group=" + TOPIC + "-producers", "--rocketmq.producer.send-message-timeout=15000",
            "--logging.level.root=error", "--spring.main.banner-mode=off").getBean(Spring.class).serve();
    }

    @Override
    DefaultMQProducer producer() {
        return template.getProducer();
    }

    @Override
    SendResult transact(String body) {
        return template.sendMessageInTransaction(TOPIC, MessageBuilder.withPayload(body).build(), null);
    }

    @Override
    SendResult schedule(String body, long deliverMs) {
        return template.syncSendDeliverTimeMills(TOPIC, body, deliverMs);
    }

    @RocketMQTransactionListener
    public static class Transactions implements RocketMQLocalTransactionListener {
        @Override
        public RocketMQLocalTransactionState executeLocalTransaction(Message m, Object arg) {
            return RocketMQLocalTransactionState.valueOf(execute((byte[]) m.getPayload()).name());
        }

        @Override
        public RocketMQLocalTransactionState checkLocalTransaction(Message m) {
            return RocketMQLocalTransactionState.valueOf(check((byte[]) m.getPayload()).name());
        }
    }

    @Component
    @RocketMQMessageListener(topic = "${TOPIC}", consumerGroup = "${TOPIC}-consumers",
        tlsEnable = "${tls.enable:false}")
    public static class Consumer implements RocketMQListener<MessageExt> {
        @Override
        public void onMessage(MessageExt m) {
            Push.report(TOPIC + "-consumers", m);
        }
    }

    @Component
    public static class Intervals implements BeanPostProcessor {
        @Override
        public Object postProcessBeforeInitialization(Object bean, String name) {
            if (bean instanceof DefaultMQProducer producer) {
                hurry(producer);
            }
            return bean;
        }
    }
}
