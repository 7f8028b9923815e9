import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Properties;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Java's producer. tests/compat/events/sender.ts describes the arguments, the input and the output. */
public class Sender {
  public static void main(String[] args) throws Exception {
    var settings = new Properties();
    settings.put("bootstrap.servers", args[0]);
    if (args.length > 3) settings.put("metadata.max.age.ms", args[3]);
    var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    var input = new BufferedReader(new InputStreamReader(System.in));
    System.out.println("ready");
    for (String line; (line = input.readLine()) != null; ) {
      for (String word : line.split(" ")) {
        String[] record = word.split("=");
        try {
          producer.send(new ProducerRecord<>(args[1], record[0], record[1]), (metadata, error) -> report(record[0], error));
        } catch (RuntimeException error) {
          report(record[0], error);
        }
      }
    }
  }

  static void report(String key, Exception error) {
    System.out.println(key + " " + (error == null ? "ok" : error));
  }
}
