package castor;

import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.Scanner;

/** The program's side of the protocol of tests/lib/drivers.py. */
public final class Protocol {
    private static final PrintStream OUT = System.out;

    public interface Commands {
        /** Returns the result of a command, or null. */
        Object run(String[] words) throws Exception;
    }

    /** Answers commands, and ends the JVM with its input. */
    public static void serve(Commands commands) {
        for (Scanner in = new Scanner(System.in, StandardCharsets.UTF_8); in.hasNextLine(); ) {
            try {
                Object result = commands.run(in.nextLine().split("\t", -1));
                report("done", result == null ? "" : result);
            } catch (Throwable e) {
                e.printStackTrace();
                report("failed", e + " " + e.getCause());
            }
        }
        Runtime.getRuntime().halt(0);
    }

    public static void report(String group, Object body) {
        // A library may have printed a part of a line.
        OUT.print("\n@ " + group + " " + body.toString().replace('\n', ' ') + "\n");
    }
}
