import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;

/** A broker in a process of its own. The command castor must be on PATH. */
record Castor(Process process, String nameServer, String endpoint) implements AutoCloseable {
    /** Returns when the broker is ready. */
    static Castor start(String... options) throws IOException {
        var command = new ArrayList<>(List.of("castor", "dev", "-single", "-watch-stdin"));
        command.addAll(List.of(options));
        Process process = new ProcessBuilder(command).start();
        String line = process.inputReader().readLine();
        if (line == null) throw new IOException(new String(process.getErrorStream().readAllBytes()));
        JsonObject ready = JsonParser.parseString(line).getAsJsonObject();
        return new Castor(process, ready.get("nameServer").getAsString(), ready.get("endpoint").getAsString());
    }

    /** Stops the broker by closing its standard input, as the death of this JVM also does. */
    @Override
    public void close() throws IOException, InterruptedException {
        process.getOutputStream().close();
        process.waitFor();
    }
}
