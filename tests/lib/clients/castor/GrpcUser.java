package castor;

import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientConfigurationBuilder;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;

/** The ordinary user of tests/lib/recommended.py, for the gRPC client. An open cluster has none. */
public final class GrpcUser {
    public static final boolean EXISTS = System.getenv("APP_USER") != null;

    public static ClientConfigurationBuilder configuration() {
        var builder = ClientConfiguration.newBuilder();
        return !EXISTS ? builder : builder.setCredentialProvider(
            new StaticSessionCredentialsProvider(System.getenv("APP_USER"), System.getenv("APP_PASSWORD")));
    }
}
