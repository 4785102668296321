import castor.Protocol;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Properties;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.MixAll;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.streams.core.RocketMQStream;
import org.apache.rocketmq.streams.core.function.ValueMapperAction;
import org.apache.rocketmq.streams.core.metadata.StreamConfig;
import org.apache.rocketmq.streams.core.rstream.StreamBuilder;
import org.apache.rocketmq.streams.core.util.Pair;

/** A job of rocketmq-streams that counts the words of the topic Lines, and writes WORD=COUNT to the topic Counts. */
public final class WordCount {
    public static void main(String[] args) throws Exception {
        System.setProperty(MixAll.NAMESRV_ADDR_PROPERTY, args[0]);
        DefaultMQProducer producer = new DefaultMQProducer("lines");
        producer.setSendMsgTimeout(20_000);
        producer.start();
        Protocol.serve(words -> {
            if (words[0].equals("start")) {
                start(args[0]);
            } else {
                producer.send(new Message(words[1], words[2].getBytes(StandardCharsets.UTF_8)));
            }
            return null;
        });
    }

    private static void start(String namesrv) {
        StreamBuilder job = new StreamBuilder("wordCount");
        job.source("Lines", bytes -> new Pair<Void, String>(null, new String(bytes, StandardCharsets.UTF_8)))
            .flatMap((ValueMapperAction<String, Iterable<String>>) line -> Arrays.asList(line.split(" ")))
            .keyBy(word -> word)
            .count()
            .sink("Counts", (word, count) -> {
                Protocol.report("counts", word + "=" + count);
                return (word + "=" + count).getBytes(StandardCharsets.UTF_8);
            });
        Properties properties = new Properties();
        properties.put(MixAll.NAMESRV_ADDR_PROPERTY, namesrv);
        StreamConfig.STREAMS_PARALLEL_THREAD_NUM = 1; // The default is the number of processors.
        new RocketMQStream(job.build(), properties).start();
    }
}
