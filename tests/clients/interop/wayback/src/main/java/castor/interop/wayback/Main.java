package castor.interop.wayback;

import castor.Protocol;

/**
 * Fills brokers and reads from brokers, as commands say: {@code write NAMESRV BROKER LABEL},
 * {@code read ...} and {@code read-again ...}. What the last write noted is what reads expect; the second expects
 * what the first has done, too.
 *
 * <p>Reports a line for each case, as in ../run, to the group {@code cases}.
 */
public final class Main {
    private interface Case {
        void run() throws Exception;
    }

    private Ledger ledger;
    private String label;

    public static void main(String[] args) throws Exception {
        Main main = new Main();
        Protocol.serve(words -> {
            main.obey(words);
            return null;
        });
    }

    private void obey(String[] words) throws Exception {
        label = words[3];
        try (Clients clients = new Clients(words[1], words[2])) {
            if (words[0].equals("write")) {
                run("write", () -> ledger = Writer.write(clients));
                return;
            }
            Reader reader = new Reader(clients, ledger);
            if (words[0].equals("read-again")) {
                run("again-every-message", reader::everyMessage);
                run("again-resumes", reader::resumes);
                run("again-dead-letters", reader::dead);
                run("again-delayed", reader::delayed);
                run("again-goes-on", reader::goesOn);
                return;
            }
            run("every-message", reader::everyMessage);
            run("by-tag", reader::byTag);
            run("by-key", reader::byKey);
            run("by-unique-key", reader::byUniqueKey);
            run("resumes", reader::resumes);
            run("dead-letters", reader::dead);
            run("delayed", reader::delayed);
            run("retried", reader::retried);
            run("goes-on", reader::goesOn);
        }
    }

    private void run(String name, Case c) {
        long start = System.nanoTime();
        try {
            c.run();
            Protocol.report("cases", "ok %s/%s %d".formatted(label, name, (System.nanoTime() - start) / 1_000_000));
        } catch (Throwable e) {
            Protocol.report("cases", "FAIL %s/%s: %s".formatted(label, name, e));
        }
    }
}
