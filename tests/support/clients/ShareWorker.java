// Works on a queue with Apache Kafka's Java client until it is killed. Arguments: bootstrap and queue. A job is `NAME DURATION_MS`, and is
// accepted after 10 ms. Prints `start` or `end`, the job's name, the delivery count and the time in ms since 1970.

import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

public class ShareWorker {
    public static void main(String[] args) throws Exception {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", args[0]);
        settings.put("group.id", args[1]);
        StringDeserializer text = new StringDeserializer();
        try (KafkaShareConsumer<String, String> consumer = new KafkaShareConsumer<>(settings, text, text)) {
            consumer.subscribe(List.of(args[1]));
            while (true) {
                for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofMillis(200))) {
                    String job = record.value().split(" ")[0] + " " + record.deliveryCount().get() + " ";
                    System.out.println("start " + job + System.currentTimeMillis());
                    Thread.sleep(10);
                    System.out.println("end " + job + System.currentTimeMillis());
                }
            }
        }
    }
}
