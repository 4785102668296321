import java.nio.charset.StandardCharsets;
import java.util.TreeMap;
import org.apache.rocketmq.client.trace.TraceContext;
import org.apache.rocketmq.client.trace.TraceDataEncoder;
import org.apache.rocketmq.client.trace.TraceType;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/**
 * TraceView NAMESRV TOPIC ID... prints what the trace view of rocketmq-dashboard needs of each message: its Pub record,
 * and for each request id a SubBefore with its SubAfter. Java: MessageTraceServiceImpl.
 */
public class TraceView {
    public static void main(String[] args) throws Exception {
        var admin = new DefaultMQAdminExt();
        admin.setNamesrvAddr(args[0]);
        admin.start();
        for (int i = 2; i < args.length; i++) print(admin, args[1], args[i]);
        System.exit(0);
    }

    static void print(DefaultMQAdminExt admin, String topic, String id) throws Exception {
        var before = new TreeMap<String, TraceContext>();
        var after = new TreeMap<String, TraceContext>();
        for (var message : admin.queryMessage(topic, id, 64, 0, System.currentTimeMillis()).getMessageList()) {
            var text = new String(message.getBody(), StandardCharsets.UTF_8);
            for (var record : TraceDataEncoder.decoderFromTraceDataString(text)) {
                var bean = record.getTraceBeans().get(0);
                if (!bean.getMsgId().equals(id)) continue;
                if (record.getTraceType() == TraceType.SubBefore) before.put(record.getRequestId(), record);
                if (record.getTraceType() == TraceType.SubAfter) after.put(record.getRequestId(), record);
                if (record.getTraceType() == TraceType.Pub && record.isSuccess()) {
                    System.out.println(id + " sent " + bean.getTopic() + " " + bean.getMsgType());
                }
            }
        }
        after.forEach((request, outcome) -> {
            var delivery = before.get(request);
            var group = delivery == null ? "unpaired" : delivery.getGroupName();
            System.out.println(id + (outcome.isSuccess() ? " consumed " : " failed ") + group);
        });
    }
}
