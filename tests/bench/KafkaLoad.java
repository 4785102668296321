import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Scanner;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * The counterpart of `castor bench send --batch 32` for Kafka: KafkaLoad NODES.
 *
 * <p>For each line "TOPIC WARMUP SECONDS" of its input it sends to a new topic, which it then deletes, and prints a line
 * with the acknowledgements of SECONDS after WARMUP. It fails if
 * a send fails, a replica drops out, or the topic does not hold exactly the acknowledged messages.
 */
public final class KafkaLoad {
    private static final int PARTITIONS = 8;
    private static final int BODY_BYTES = 1024;
    private static final int BATCH_BYTES = 34_000; // Room for 32 messages. The default has room for 15.
    private static final long DELETION_MS = 2000;
    private static final long PATIENCE_NS = 90_000_000_000L;

    private final String nodes;
    private final int replicas;
    private final Admin admin;

    private KafkaLoad(String nodes, Admin admin) {
        this.nodes = nodes;
        this.replicas = nodes.split(",").length;
        this.admin = admin;
    }

    public static void main(String[] args) throws Exception {
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", args[0])); Scanner in = new Scanner(System.in)) {
            KafkaLoad load = new KafkaLoad(args[0], admin);
            await("all nodes", () -> admin.describeCluster().nodes().get().size() == load.replicas);
            while (in.hasNext()) {
                String topic = in.next();
                double warmup = Double.parseDouble(in.next());
                double seconds = Double.parseDouble(in.next());
                long messages = load.run(topic, warmup, seconds);
                if (messages == 0) {
                    throw new IllegalStateException("no message was acknowledged in the measured time");
                }
                admin.deleteTopics(List.of(topic)).all().get();
                Thread.sleep(DELETION_MS);
                System.out.println("{\"messages\":" + messages + ",\"rate\":" + messages / seconds + "}");
            }
        }
    }

    /** Loads a new topic and returns the number of messages that were acknowledged in the measured time. */
    private long run(String topic, double warmup, double seconds) throws Exception {
        admin.createTopics(List.of(new NewTopic(topic, PARTITIONS, (short) replicas))).all().get();
        await("the partitions", () -> inSync(topic) && stored(topic) == 0);
        byte[] body = new byte[BODY_BYTES];
        new Random(1).nextBytes(body);
        AtomicLong acknowledged = new AtomicLong();
        AtomicLong measured = new AtomicLong();
        AtomicReference<Exception> failure = new AtomicReference<>();
        Map<String, Object> config = Map.of("bootstrap.servers", nodes, "acks", "all", "batch.size", BATCH_BYTES);
        try (var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer())) {
            producer.partitionsFor(topic);
            long from = System.nanoTime() + (long) (warmup * 1e9);
            long end = from + (long) (seconds * 1e9);
            Callback count = (metadata, error) -> {
                if (error != null) {
                    failure.compareAndSet(null, error);
                    return;
                }
                acknowledged.incrementAndGet();
                long now = System.nanoTime();
                if (now >= from && now < end) {
                    measured.incrementAndGet();
                }
            };
            while (System.nanoTime() < end && failure.get() == null) {
                producer.send(new ProducerRecord<>(topic, body), count);
            }
        } // Closing waits for the outstanding acknowledgements.
        if (failure.get() != null) {
            throw failure.get();
        }
        if (!inSync(topic)) {
            throw new IllegalStateException("a replica of " + topic + " is not in sync after the load");
        }
        long stored = stored(topic);
        if (stored != acknowledged.get()) {
            throw new IllegalStateException(acknowledged + " messages were acknowledged, but " + stored + " stored");
        }
        return measured.get();
    }

    private boolean inSync(String topic) throws Exception {
        var description = admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic);
        return description.partitions().stream().allMatch(partition -> partition.isr().size() == replicas);
    }

    private long stored(String topic) throws Exception {
        Map<TopicPartition, OffsetSpec> ends = new HashMap<>();
        for (int partition = 0; partition < PARTITIONS; partition++) {
            ends.put(new TopicPartition(topic, partition), OffsetSpec.latest());
        }
        return admin.listOffsets(ends).all().get().values().stream().mapToLong(end -> end.offset()).sum();
    }

    private static void await(String what, Callable<Boolean> condition) throws Exception {
        for (long began = System.nanoTime(); System.nanoTime() - began < PATIENCE_NS; Thread.sleep(100)) {
            try {
                if (condition.call()) {
                    return;
                }
            } catch (ExecutionException error) {
                if (!(error.getCause() instanceof RetriableException)) {
                    throw error;
                }
            }
        }
        throw new IllegalStateException("waited in vain for " + what);
    }
}
