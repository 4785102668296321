import castor.Protocol;
import java.util.function.Consumer;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.cloud.stream.function.StreamBridge;
import org.springframework.context.annotation.Bean;
import org.springframework.messaging.support.MessageBuilder;

/** Spring Cloud Stream, with a plain binding and a partitioned, ordered one. Each has the name of its topic. */
@EnableAutoConfiguration
public class CloudStream {
    public static void main(String[] args) {
        String bindings = "--spring.cloud.stream.bindings.", rocketmq = "--spring.cloud.stream.rocketmq.";
        StreamBridge bridge = SpringApplication.run(CloudStream.class,
            rocketmq + "binder.name-server=" + args[0],
            rocketmq + "binder.access-key=" + System.getenv("APP_USER"),
            rocketmq + "binder.secret-key=" + System.getenv("APP_PASSWORD"),
            "--spring.cloud.function.definition=plain;ordered",
            bindings + "plain-in-0.destination=SpringPlain", bindings + "plain-in-0.group=SpringPlain",
            bindings + "ordered-in-0.destination=SpringOrdered", bindings + "ordered-in-0.group=SpringOrdered",
            rocketmq + "bindings.ordered-in-0.consumer.push.orderly=true",
            bindings + "SpringOrdered.producer.partitionKeyExpression=headers.key",
            bindings + "SpringOrdered.producer.partitionCount=4",
            rocketmq + "bindings.SpringOrdered.producer.group=ordered",
            rocketmq + "bindings.SpringPlain.producer.group=plain").getBean(StreamBridge.class);
        Protocol.serve(words -> {
            int key = Integer.parseInt(words[2].split(":")[0]);
            if (!bridge.send(words[1], MessageBuilder.withPayload(words[2]).setHeader("key", key).build())) {
                throw new IllegalStateException("the message was not sent");
            }
            return null;
        });
    }

    @Bean
    public Consumer<String> plain() {
        return body -> Protocol.report("SpringPlain", body);
    }

    @Bean
    public Consumer<String> ordered() {
        return body -> Protocol.report("SpringOrdered", body);
    }
}
