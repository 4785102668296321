import castor.Protocol;
import castor.Push;
import castor.User;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;

/** A producer and a push consumer of the official client. run.py describes the commands. */
public class TimerClient {
    private final DefaultMQProducer producer = new DefaultMQProducer("timer-java", User.SIGNER);
    private final String topic;

    TimerClient(String namesrv, String topic) throws Exception {
        this.topic = topic;
        producer.setNamesrvAddr(namesrv);
        producer.setSendMsgTimeout(20_000);
        producer.start();
    }

    public static void main(String[] args) throws Exception {
        Protocol.serve(new TimerClient(args[0], args[1])::run);
    }

    private String run(String[] words) throws Exception {
        switch (words[0]) {
            case "send":
                return send(words[1], words[2], Long.parseLong(words[3]));
            case "recall":
                return producer.recallMessage(topic, words[1]);
            default:
                DefaultMQPushConsumer consumer = User.pushConsumer(topic);
                consumer.setNamesrvAddr(producer.getNamesrvAddr());
                Push.report(consumer, topic, "timed");
                return "";
        }
    }

    private String send(String name, String property, long value) throws Exception {
        Message message = new Message(topic, "timed", name.getBytes());
        if (property.equals("TIMER_DELAY_SEC")) {
            message.setDelayTimeSec(value);
        } else if (property.equals("TIMER_DELAY_MS")) {
            message.setDelayTimeMs(value);
        } else {
            message.setDeliverTimeMs(value);
        }
        return producer.send(message).getRecallHandle();
    }
}
