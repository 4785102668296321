import castor.Protocol;
import castor.Push;
import castor.User;
import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.locks.LockSupport;
import org.apache.commons.cli.Option;
import org.apache.commons.cli.Options;
import org.apache.rocketmq.acl.common.AclUtils;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.RPCHook;
import org.apache.rocketmq.tools.command.MQAdminStartup;
import org.apache.rocketmq.tools.command.SubCommand;
import org.apache.rocketmq.tools.command.offset.ResetOffsetByTimeOldCommand;

/**
 * Runs mqadmin commands one after the other in one JVM, and the clients whose traces the commands show.
 *
 * A first word with @ is one of ours (see {@link #own}); anything else goes to mqadmin as it is. The result is standard
 * output and standard error, in Base64 and with a comma between. A usage error ends the JVM: mqadmin calls System.exit.
 */
@SuppressWarnings("deprecation") // Only DefaultMQPullConsumer exposes single pulls.
public final class MQAdminDriver {
    private final Map<String, DefaultMQProducer> producers = new HashMap<>();
    private final Map<String, DefaultMQPushConsumer> consumers = new HashMap<>();
    private final Map<String, DefaultMQPullConsumer> pullers = new HashMap<>();
    private final Map<String, List<String>> consumed = new HashMap<>();
    private final String namesrv = System.getProperty("rocketmq.namesrv.addr");
    private final int clientIntervalMs = Integer.getInteger("clientIntervalMs", 30_000);
    // The clients sign as the ordinary user, or else as mqadmin does. It is null without that file.
    private final RPCHook signer = User.SIGNER != null ? User.SIGNER
        : AclUtils.getAclRPCHook(System.getProperty("rocketmq.home.dir") + "/conf/tools.yml");

    public static void main(String[] args) throws Exception {
        MQAdminDriver driver = new MQAdminDriver();
        startHurry(Thread.currentThread());
        Protocol.serve(words -> {
            ByteArrayOutputStream out = new ByteArrayOutputStream();
            ByteArrayOutputStream err = new ByteArrayOutputStream();
            System.setOut(new PrintStream(out, true, StandardCharsets.UTF_8));
            System.setErr(new PrintStream(err, true, StandardCharsets.UTF_8));
            driver.run(words);
            Base64.Encoder encoder = Base64.getEncoder();
            return encoder.encodeToString(out.toByteArray()) + "," + encoder.encodeToString(err.toByteArray());
        });
    }

    /**
     * Ends a wait in the tools: when a client shuts down while its event thread polls for events, which it does for
     * three seconds at a time, it waits for that poll. An interrupt ends the poll, and nothing else happens.
     * clusterRT, which would repeat itself forever, is interrupted in its first pause.
     */
    private static void startHurry(Thread commands) {
        Thread thread = new Thread(() -> {
            while (true) {
                StackTraceElement[] stack = commands.getStackTrace();
                if (stack.length > 1 && stack[0].getMethodName().equals("sleep")
                    && stack[1].getClassName().endsWith("SendMsgRTCommand")) {
                    commands.interrupt();
                }
                boolean waits = Arrays.stream(stack).anyMatch(frame ->
                    frame.getClassName().endsWith(".ServiceThread") && frame.getMethodName().equals("shutdown"));
                if (waits) {
                    Thread.getAllStackTraces().keySet().stream()
                        .filter(t -> t.getName().equals("NettyEventExecutor")).forEach(Thread::interrupt);
                }
                LockSupport.parkNanos(10_000_000);
            }
        });
        thread.setDaemon(true);
        thread.start();
    }

    private void run(String[] words) {
        try {
            if (words[0].startsWith("@")) {
                own(words[0], Arrays.copyOfRange(words, 1, words.length));
            } else {
                Commands.run(words);
            }
        } catch (Throwable e) {
            e.printStackTrace();
        }
    }

    private void own(String command, String[] words) throws Exception {
        switch (command) {
            case "@producer": // GROUP TRACE-TOPIC, empty for none
                startProducer(words[0], words[1]);
                break;
            case "@send": // GROUP TOPIC [BROKER-NAME:]QUEUE TAG KEY BODY: prints id, offset id and queue offset
                send(words);
                break;
            case "@consumer": // GROUP TOPIC TAGS
            case "@popConsumer": // The same, for a group whose mode is POP.
                startConsumer(words[0], words[1], words[2], command.equals("@popConsumer"));
                break;
            case "@pull": // GROUP TOPIC QUEUE OFFSET: prints status and next offset, then the bodies
                pull(words);
                break;
            case "@search": // GROUP TOPIC QUEUE TIME-MS: prints the offset
                System.out.println(puller(words[0]).searchOffset(queue(words), Long.parseLong(words[3])));
                break;
            case "@consumed": // GROUP: prints the bodies consumed so far
                consumed.get(words[0]).forEach(System.out::println);
                break;
            case "@clusterCommands": // Prints the commands whose option -c names a cluster.
                Commands.printThoseForClusters();
                break;
            case "@stop": // GROUP
                stop(words[0]);
                break;
            default:
                throw new IllegalArgumentException(command);
        }
    }

    private void startProducer(String group, String traceTopic) throws Exception {
        DefaultMQProducer producer = traceTopic.isEmpty() ? new DefaultMQProducer(group, signer)
            : new DefaultMQProducer(group, signer, true, traceTopic);
        producer.setNamesrvAddr(namesrv);
        producer.setInstanceName(group);
        producer.setPollNameServerInterval(clientIntervalMs);
        producer.start();
        producers.put(group, producer);
    }

    private void send(String[] words) throws Exception {
        DefaultMQProducer producer = producers.get(words[0]);
        Message message = new Message(words[1], words[3], words[4], words[5].getBytes(StandardCharsets.UTF_8));
        SendResult sent = producer.send(message, (queues, m, id) ->
            queues.stream().filter(q -> id.equals("" + q.getQueueId())
                || id.equals(q.getBrokerName() + ":" + q.getQueueId())).findAny().get(), words[2]);
        System.out.println(sent.getMsgId() + " " + sent.getOffsetMsgId() + " " + sent.getQueueOffset());
    }

    private void startConsumer(String group, String topic, String tags, boolean pop) throws Exception {
        List<String> bodies = consumed.computeIfAbsent(group, g -> new CopyOnWriteArrayList<>());
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(group, signer);
        consumer.setNamesrvAddr(namesrv);
        consumer.setInstanceName(group);
        consumer.setPollNameServerInterval(clientIntervalMs);
        consumer.setHeartbeatBrokerInterval(clientIntervalMs);
        consumer.setClientRebalance(!pop);
        Push.start(consumer, topic, tags, m -> bodies.add(new String(m.getBody(), StandardCharsets.UTF_8)));
        consumers.put(group, consumer);
    }

    private DefaultMQPullConsumer puller(String group) throws Exception {
        if (!pullers.containsKey(group)) {
            DefaultMQPullConsumer puller = new DefaultMQPullConsumer(group, signer);
            puller.setNamesrvAddr(namesrv);
            puller.setInstanceName(group);
            puller.start();
            pullers.put(group, puller);
        }
        return pullers.get(group);
    }

    private MessageQueue queue(String[] words) throws Exception {
        return puller(words[0]).fetchSubscribeMessageQueues(words[1]).stream()
            .filter(q -> q.getQueueId() == Integer.parseInt(words[2])).findAny().get();
    }

    private void pull(String[] words) throws Exception {
        PullResult result = puller(words[0]).pull(queue(words), "*", Long.parseLong(words[3]), 32);
        System.out.println(result.getPullStatus() + " " + result.getNextBeginOffset());
        if (result.getMsgFoundList() != null) {
            result.getMsgFoundList().forEach(m -> System.out.println(new String(m.getBody(), StandardCharsets.UTF_8)));
        }
    }

    private void stop(String group) {
        if (producers.containsKey(group)) {
            producers.remove(group).shutdown();
        } else if (pullers.containsKey(group)) {
            pullers.remove(group).shutdown();
        } else {
            consumers.remove(group).shutdown();
        }
    }

    /** mqadmin with new command objects each time, as in a new JVM: they keep state. */
    private static final class Commands extends MQAdminStartup {
        static void run(String[] words) {
            SUB_COMMANDS.clear();
            // In the tools, but not registered there.
            initCommand(new ResetOffsetByTimeOldCommand());
            main0(words, null);
        }

        static void printThoseForClusters() {
            SUB_COMMANDS.clear();
            initCommand();
            for (SubCommand command : SUB_COMMANDS) {
                Option c = command.buildCommandlineOptions(new Options()).getOption("c");
                if (c != null && c.hasArg() && c.getLongOpt().startsWith("cluster")) {
                    System.out.println(command.commandName());
                }
            }
        }
    }
}
