import castor.Protocol;

/** An application that run.py drives. */
abstract class App {
    abstract String execute(String[] words) throws Exception;

    /** Reports a delivery to the push consumer and returns whether it succeeds. The first of "fail" does not. */
    boolean consume(String body, int retries) {
        Protocol.report("pushed", body + "#" + retries);
        return !body.equals("fail") || retries > 0;
    }

    void serve() {
        Protocol.serve(this::execute);
    }
}
