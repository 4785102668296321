import castor.Protocol;
import com.aliyun.openservices.ons.api.*;
import java.util.List;
import java.util.Properties;

/** Alibaba's ons-client. A message to OnsTimers is due after five seconds, and is reported as `early` before that. */
public class Ons {
    private static final long DELAY_MS = 5000;

    public static void main(String[] args) {
        for (String topic : List.of("Ons", "OnsTimers")) {
            Consumer consumer = ONSFactory.createConsumer(settings(args[0], topic));
            consumer.subscribe(topic, "*", (m, context) -> {
                boolean isEarly = System.currentTimeMillis() < Long.parseLong(m.getUserProperties("dueMs"));
                if (isEarly) Protocol.report("early", new String(m.getBody()));
                Protocol.report(topic, new String(m.getBody()));
                return Action.CommitMessage;
            });
            consumer.start();
        }
        Producer producer = ONSFactory.createProducer(settings(args[0], "producers"));
        producer.start();
        Protocol.serve(words -> {
            var m = new Message(words[1], "tag", words[2].getBytes());
            long dueMs = words[1].equals("OnsTimers") ? System.currentTimeMillis() + DELAY_MS : 0;
            if (dueMs > 0) m.setStartDeliverTime(dueMs);
            m.putUserProperties("dueMs", "" + dueMs);
            return producer.send(m);
        });
    }

    private static Properties settings(String namesrv, String group) {
        var settings = new Properties();
        settings.put(PropertyKeyConst.NAMESRV_ADDR, namesrv);
        settings.put(PropertyKeyConst.GROUP_ID, group);
        settings.put(PropertyKeyConst.AccessKey, System.getenv("APP_USER"));
        settings.put(PropertyKeyConst.SecretKey, System.getenv("APP_PASSWORD"));
        settings.put(PropertyKeyConst.MsgTraceSwitch, "false"); // The traces are for Alibaba's service.
        return settings;
    }
}
