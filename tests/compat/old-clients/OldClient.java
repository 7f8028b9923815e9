import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.*;

/** Runs one step with Kafka's Java client of 1.1 or later: STEP BOOTSTRAP TOPIC. */
public class OldClient {
  static final int RECORDS = 10;

  public static void main(String[] args) throws Exception {
    String topic = args[2];
    Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", args[1]));
    switch (args[0]) {
      case "produce" -> {
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
          for (int i = 0; i < RECORDS; i++) producer.send(new ProducerRecord<>(topic, "v")).get();
        }
      }
      case "consume" -> {
        settings.putAll(Map.of("group.id", topic, "auto.offset.reset", "earliest"));
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
          consumer.subscribe(List.of(topic));
          for (int count = 0; count < RECORDS; ) count += consumer.poll(200).count();
          System.out.println("consumed");
        }
      }
      default -> {
        try (var admin = AdminClient.create(settings)) {
          admin.createTopics(List.of(new NewTopic(topic + "-new", 1, (short) 1))).all().get();
          admin.listTopics().names().get();
          admin.describeConfigs(List.of(new ConfigResource(ConfigResource.Type.TOPIC, topic))).all().get();
          admin.deleteTopics(List.of(topic + "-new")).all().get();
        }
      }
    }
  }
}
