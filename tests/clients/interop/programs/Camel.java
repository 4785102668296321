import castor.Protocol;
import org.apache.camel.builder.RouteBuilder;
import org.apache.camel.impl.DefaultCamelContext;

/** A route and a producer of Camel's component. */
public class Camel {
    public static void main(String[] args) throws Exception {
        String options = "?namesrvAddr=" + args[0] + "&accessKey=" + System.getenv("APP_USER")
            + "&secretKey=" + System.getenv("APP_PASSWORD");
        var context = new DefaultCamelContext();
        RouteBuilder.addRoutes(context, routes -> routes.from("rocketmq:Camel" + options + "&consumerGroup=Camel")
            .process(exchange -> Protocol.report("Camel", exchange.getIn().getBody(String.class))));
        context.start();
        var template = context.createProducerTemplate();
        Protocol.serve(words -> {
            template.sendBody("rocketmq:" + words[1] + options + "&producerGroup=camel&waitForSendResult=true", words[2]);
            return null;
        });
    }
}
