import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.client.producer.selector.SelectMessageQueueByHash;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.remoting.RPCHook;

/**
 * Runs six kinds of official Java client with default settings on one topic and reports each send
 * and delivery. probes.py describes the commands it reads and the events it prints.
 */
public final class Probe {
    private static final int KEY_COUNT = 32;

    private static RPCHook defaultSigner; // Null unless the arguments are a user and its password.

    private final String topic;
    private final Executor commands = Executors.newSingleThreadExecutor();
    private final List<Thread> senders = new ArrayList<>();
    private final List<Runnable> shutdowns = new ArrayList<>();
    private String namesrv;
    private RPCHook signer = defaultSigner;
    private boolean useTls;
    private volatile long periodMs; // Zero stops the producers.
    private volatile boolean closed;

    private Probe(String topic) {
        this.topic = topic;
    }

    public static void main(String[] args) {
        if (args.length == 2) {
            defaultSigner = new AclClientRPCHook(new SessionCredentials(args[0], args[1]));
        }
        Map<String, Probe> sessions = new HashMap<>();
        for (Scanner lines = new Scanner(System.in); lines.hasNextLine();) {
            String[] words = lines.nextLine().split(" ");
            Probe session = sessions.computeIfAbsent(words[0], Probe::new);
            session.commands.execute(() -> {
                try {
                    session.execute(words);
                } catch (Exception e) {
                    e.printStackTrace();
                    System.exit(1);
                }
            });
        }
        System.exit(0);
    }

    private void execute(String[] words) throws MQClientException, InterruptedException {
        switch (words[1]) {
            case "start" -> {
                namesrv = words[2];
                periodMs = Long.parseLong(words[3]);
                if (words.length > 4) {
                    signer = new AclClientRPCHook(new SessionCredentials(words[4], words[5]));
                    useTls = true;
                }
                startPush("push");
                startPush("orderly");
                startPull();
                for (String role : List.of("plain", "async", "ordered")) {
                    startProducer(role);
                }
            }
            case "period" -> periodMs = Long.parseLong(words[2]);
            case "stop" -> {
                periodMs = 0;
                for (Thread sender : senders) {
                    sender.join();
                }
                startPush("backlog");
            }
            case "close" -> {
                periodMs = 0;
                closed = true;
                shutdowns.forEach(Runnable::run);
            }
            default -> throw new IllegalArgumentException("unknown command " + words[1]);
        }
        emit("done " + words[1]);
    }

    private void emit(String event) {
        System.out.print(topic + " " + System.currentTimeMillis() + " " + event.replace('\n', ' ') + "\n");
    }

    /** Gives a client an instance of its own, so that it shares no routes or connections. */
    private void configure(ClientConfig client, String role) {
        client.setNamesrvAddr(namesrv);
        client.setUseTLS(useTls || client.isUseTLS());
        client.setInstanceName(topic + "-" + role);
    }

    private void startProducer(String role) throws MQClientException {
        DefaultMQProducer producer = new DefaultMQProducer(topic + "-" + role, signer);
        configure(producer, role);
        producer.start();
        shutdowns.add(producer::shutdown);
        Thread sender = new Thread(() -> {
            for (int n = 0; periodMs > 0; n++) {
                long next = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(periodMs);
                send(producer, role, n);
                LockSupport.parkNanos(next - System.nanoTime());
            }
        });
        senders.add(sender);
        sender.start();
    }

    private void send(DefaultMQProducer producer, String role, int n) {
        int key = n % KEY_COUNT;
        String body = role + ":" + key + ":" + n;
        Message message = new Message(topic, body.getBytes(UTF_8));
        SendCallback report = new SendCallback() {
            @Override
            public void onSuccess(SendResult result) {
                SendStatus status = result.getSendStatus();
                emit(status == SendStatus.SEND_OK ? "acked " + body : "failed " + body + " " + status);
            }

            @Override
            public void onException(Throwable e) {
                emit("failed " + body + " " + (e.getCause() == null ? e : e.getCause()));
            }
        };
        emit("sent " + body);
        try {
            switch (role) {
                case "async" -> producer.send(message, report);
                case "ordered" -> report.onSuccess(producer.send(message, new SelectMessageQueueByHash(), key));
                default -> report.onSuccess(producer.send(message));
            }
        } catch (Exception e) {
            report.onException(e);
        }
    }

    private void received(String role, List<MessageExt> messages) {
        for (MessageExt message : messages) {
            emit("received " + new String(message.getBody(), UTF_8) + " " + role + " " + message.getQueueId());
        }
    }

    private void startPush(String role) throws MQClientException {
        DefaultMQPushConsumer consumer =
            new DefaultMQPushConsumer(topic + "-" + role, signer, new AllocateMessageQueueAveragely());
        configure(consumer, role);
        consumer.subscribe(topic, "*");
        if (role.equals("backlog")) {
            consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        }
        if (role.equals("push")) {
            consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                received(role, messages);
                return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
        } else {
            consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
                received(role, messages);
                return ConsumeOrderlyStatus.SUCCESS;
            });
        }
        consumer.start();
        shutdowns.add(consumer::shutdown);
    }

    private void startPull() throws MQClientException {
        DefaultLitePullConsumer consumer = new DefaultLitePullConsumer(topic + "-pull", signer);
        configure(consumer, "pull");
        consumer.subscribe(topic, "*");
        consumer.start();
        new Thread(() -> {
            while (!closed) {
                received("pull", consumer.poll(500));
            }
            consumer.shutdown();
        }).start();
    }
}
