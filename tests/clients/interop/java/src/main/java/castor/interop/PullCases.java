package castor.interop;

import static castor.interop.Kit.message;

import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.Set;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.client.consumer.PullStatus;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageQueue;

/** The pull consumer and long polling. */
final class PullCases {
    static final List<Case> CASES = List.of(
        Case.shared("pull.read", PullCases::read),
        Case.shared("pull.limits", PullCases::limits),
        Case.shared("pull.idle", PullCases::idle),
        Case.alone("pull.latency", PullCases::latency));

    private static final int PULL_LIMIT = 32;
    private static final int BYTE_LIMIT = 256 << 10;

    private PullCases() {
    }

    private static void read(Kit kit) throws Exception {
        String topic = kit.topic(2);
        for (int i = 0; i < 10; i++) {
            kit.send(message(topic, "m" + i), i % 2);
        }
        kit.awaitTotal(topic, 2, 10);
        String group = kit.name("group");
        DefaultMQPullConsumer consumer = kit.pull(group, c -> { });
        Set<MessageQueue> queues = consumer.fetchSubscribeMessageQueues(topic);
        Check.equal(2, queues.size(), "queues");
        MessageQueue queue = kit.queue(topic, 1);
        Check.that(queues.contains(queue), "queue 1 is among " + queues);
        Check.equal(0L, consumer.fetchConsumeOffset(queue, true), "offset of a new group in a young queue");
        if (kit.env.castor) {
            MessageQueue empty = kit.queue(kit.topic(1), 0);
            Check.equal(0L, consumer.fetchConsumeOffset(empty, true), "offset of a new group in an empty queue");
        }

        PullResult two = consumer.pull(queue, "*", 1, 2);
        Check.equal(PullStatus.FOUND, two.getPullStatus(), "status");
        Check.equal(List.of("m3", "m5"), FilterCases.bodies(two), "bodies");
        Check.equal(3L, two.getNextBeginOffset(), "next offset");
        Check.equal(0L, two.getMinOffset(), "min offset");
        Check.equal(5L, two.getMaxOffset(), "max offset");
        PullResult none = consumer.pull(queue, "*", 5, 32);
        Check.equal(PullStatus.NO_NEW_MSG, none.getPullStatus(), "status at the end");
        Check.equal(5L, none.getNextBeginOffset(), "next offset at the end");
        PullResult beyond = consumer.pull(queue, "*", 1000, 32);
        Check.equal(PullStatus.OFFSET_ILLEGAL, beyond.getPullStatus(), "status beyond the end");
        Check.equal(5L, beyond.getNextBeginOffset(), "next offset beyond the end");

        consumer.updateConsumeOffset(queue, 3);
        consumer.persist(queue);
        Check.await(Check.SOON, "offset 3 committed", () -> kit.committed(group, topic, 1) == 3);
        Check.equal(3L, consumer.fetchConsumeOffset(queue, true), "stored offset");
    }

    private static void limits(Kit kit) throws Exception {
        String topic = kit.topic(3);
        kit.producer().send(many(topic, 64, 10), kit.queue(topic, 0));
        for (int i = 0; i < 8; i++) {
            kit.producer().send(many(topic, 4, 20 << 10), kit.queue(topic, 1));
        }
        byte[] big = new byte[1 << 20];
        new Random(1).nextBytes(big);
        kit.send(new Message(topic, big), 2);
        kit.awaitTotal(topic, 3, 64 + 32 + 1);

        PullResult small = kit.env.reader.pull(kit.queue(topic, 0), "*", 0, 64);
        Check.equal(PULL_LIMIT, small.getMsgFoundList().size(), "messages in one pull");
        PullResult large = kit.env.reader.pull(kit.queue(topic, 1), "*", 0, 32);
        int bytes = large.getMsgFoundList().stream().mapToInt(m -> m.getStoreSize()).sum();
        Check.between(BYTE_LIMIT / 2, BYTE_LIMIT, bytes, "bytes in one pull");
        PullResult one = kit.env.reader.pull(kit.queue(topic, 2), "*", 0, 32);
        Check.equal(1 << 20, one.getMsgFoundList().get(0).getBody().length, "a message above the limit passes alone");
    }

    private static List<Message> many(String topic, int count, int size) {
        List<Message> batch = new ArrayList<>();
        for (int i = 0; i < count; i++) {
            batch.add(new Message(topic, new byte[size]));
        }
        return batch;
    }

    /** A pull that finds nothing is held for as long as it asks, and then answered. */
    private static void idle(Kit kit) throws Exception {
        String topic = kit.topic(1);
        kit.send(message(topic, "only"));
        kit.awaitTotal(topic, 1, 1);
        DefaultMQPullConsumer consumer = kit.pull(kit.name("group"), c -> c.setBrokerSuspendMaxTimeMillis(3000));
        // A follower passes the first pull of a new group to the master, which holds that one only briefly.
        consumer.pull(kit.queue(topic, 0), "*", 0, 1);
        long start = System.nanoTime();
        PullResult result = consumer.pullBlockIfNotFound(kit.queue(topic, 0), "*", 1, 32);
        long elapsedMs = (System.nanoTime() - start) / 1_000_000;
        Check.equal(PullStatus.NO_NEW_MSG, result.getPullStatus(), "status");
        Check.between(2900, 10_000, elapsedMs, "ms until the answer");
    }

    /** With a consumer waiting, a message is there within 50 ms of its send. */
    private static void latency(Kit kit) throws Exception {
        String topic = kit.topic(1);
        Inbox inbox = new Inbox();
        kit.push(kit.name("group"), topic, inbox.accept());
        List<Long> delays = new ArrayList<>();
        for (int i = 0; i < 40; i++) {
            long start = System.nanoTime();
            int count = i + 1;
            kit.send(message(topic, "m" + i));
            while (inbox.size() < count && System.nanoTime() - start < Check.SOON.toNanos()) {
                Thread.onSpinWait();
            }
            Check.equal(count, inbox.size(), "messages received");
            delays.add((System.nanoTime() - start) / 1_000_000);
        }
        List<Long> warm = new ArrayList<>(delays.subList(10, delays.size()));
        warm.sort(null);
        Check.between(0, 50, warm.get(warm.size() / 2), "median ms from send to listener");
        // Java can miss an arrival just before it holds a pull, and then finds it with its next sweep, up to 5 s later.
        long longest = kit.env.castor ? 1000 : 7000;
        Check.between(0, longest, warm.get(warm.size() - 1), "longest ms from send to listener");
    }
}
