// Arguments: a file of authorization requests (record.ts). Prints the decisions of Apache Kafka's StandardAuthorizer, one
// line per round.
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.File;
import java.lang.reflect.Proxy;
import java.net.InetAddress;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.MetricName;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.acl.AclPermissionType;
import org.apache.kafka.common.metrics.Metrics;
import org.apache.kafka.common.metrics.PluginMetrics;
import org.apache.kafka.common.resource.PatternType;
import org.apache.kafka.common.resource.ResourcePattern;
import org.apache.kafka.common.resource.ResourceType;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.apache.kafka.metadata.authorizer.StandardAcl;
import org.apache.kafka.metadata.authorizer.StandardAuthorizer;
import org.apache.kafka.server.authorizer.Action;
import org.apache.kafka.server.authorizer.AuthorizableRequestContext;
import org.apache.kafka.server.authorizer.AuthorizationResult;

public class Answers {
    record Client(KafkaPrincipal principal, InetAddress clientAddress) implements AuthorizableRequestContext {
        public String listenerName() { return "PLAINTEXT"; }
        public SecurityProtocol securityProtocol() { return SecurityProtocol.PLAINTEXT; }
        public int requestType() { return 0; }
        public int requestVersion() { return 0; }
        public String clientId() { return ""; }
        public int correlationId() { return 0; }
    }

    public static void main(String[] args) throws Exception {
        var sensor = new Metrics().sensor("decisions");
        var metrics = (PluginMetrics) Proxy.newProxyInstance(Answers.class.getClassLoader(), new Class[] {PluginMetrics.class},
            (proxy, method, values) -> switch (method.getName()) {
                case "metricName" -> new MetricName("decisions", "", "", Map.of());
                case "addSensor" -> sensor;
                default -> null;
            });
        for (JsonNode round : new ObjectMapper().readTree(new File(args[0]))) {
            var authorizer = new StandardAuthorizer();
            authorizer.withPluginMetrics(metrics);
            authorizer.configure(Map.of("node.id", "1", "super.users", text(round, "superUsers"),
                "allow.everyone.if.no.acl.found", text(round, "allowsUnlisted")));
            for (JsonNode acl : round.get("acls")) {
                authorizer.addAcl(Uuid.randomUuid(), new StandardAcl(ResourceType.fromString(text(acl, "type")), text(acl, "name"),
                    PatternType.fromString(text(acl, "pattern")), text(acl, "principal"), text(acl, "host"),
                    AclOperation.fromString(text(acl, "operation")), AclPermissionType.fromString(text(acl, "permission"))));
            }
            authorizer.completeInitialLoad();
            var decisions = new StringBuilder();
            for (JsonNode request : round.get("questions")) decisions.append(isAllowed(authorizer, request) ? '1' : '0');
            System.out.println(decisions);
        }
    }

    private static boolean isAllowed(StandardAuthorizer authorizer, JsonNode request) throws Exception {
        String[] principal = text(request, "principal").split(":", 2);
        var client = new Client(new KafkaPrincipal(principal[0], principal[1]), InetAddress.getByName(text(request, "address")));
        var type = ResourceType.fromString(text(request, "type"));
        var operation = AclOperation.fromString(text(request, "operation"));
        if (request.get("name").isNull()) {
            return authorizer.authorizeByResourceType(client, operation, type) == AuthorizationResult.ALLOWED;
        }
        var resource = new ResourcePattern(type, text(request, "name"), PatternType.LITERAL);
        return authorizer.authorize(client, List.of(new Action(operation, resource, 1, false, false))).get(0) == AuthorizationResult.ALLOWED;
    }

    private static String text(JsonNode node, String field) {
        return node.get(field).asText();
    }
}
