import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Java's consumer or copier. tests/compat/events/reader.ts describes the arguments and the output. */
public class Reader {
  public static void main(String[] args) {
    var settings = new Properties();
    settings.putAll(Map.of("bootstrap.servers", args[0], "group.id", args[2], "enable.auto.commit", "false", "auto.offset.reset", "earliest"));
    if (!args[3].isEmpty()) settings.put("metadata.max.age.ms", args[3]);
    var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    var producer = args.length > 4 ? transactionalProducer(args[0], args[5]) : null;
    consumer.subscribe(List.of(args[1]));
    while (true) {
      var records = consumer.poll(Duration.ofSeconds(1));
      if (records.isEmpty()) continue;
      var keys = new ArrayList<String>();
      for (var record : records) keys.add(record.key());
      System.out.println("read " + String.join(" ", keys));
      try {
        if (producer == null) consumer.commitSync();
        else {
          producer.beginTransaction();
          for (var key : keys) producer.send(new ProducerRecord<>(args[4], key, key));
          producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
          producer.commitTransaction();
        }
        System.out.println("committed " + String.join(" ", keys));
      } catch (KafkaException error) {
        System.out.println("failed " + error);
        if (producer == null) continue;
        producer.abortTransaction();
        for (var partition : records.partitions()) consumer.seek(partition, records.records(partition).get(0).offset());
      }
    }
  }

  static KafkaProducer<String, String> transactionalProducer(String bootstrap, String id) {
    Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "transactional.id", id);
    var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    producer.initTransactions();
    return producer;
  }
}
