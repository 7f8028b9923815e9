// Produces to and consumes all partitions of a topic with Apache Kafka's Java client and default settings. steady-commands.ts describes
// the arguments and the output. Of the credentials, it takes only the trusted certificates.

import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.File;
import java.io.IOException;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Steady {
    static final ObjectMapper JSON = new ObjectMapper();

    public static void main(String[] args) throws Exception {
        long roundMs = Long.parseLong(System.getenv().getOrDefault("STEADY_ROUND_MS", "20"));
        var partitions = IntStream.range(0, Integer.parseInt(args[2])).mapToObj(index -> new TopicPartition(args[1], index)).toList();
        var settings = new HashMap<String, Object>(Map.of("bootstrap.servers", args[0]));
        if (args.length > 3) {
            String ca = JSON.readTree(new File(args[3])).get("ca").asText();
            settings.putAll(Map.of("security.protocol", "SSL", "ssl.truststore.type", "PEM", "ssl.truststore.certificates", ca));
        }
        Thread.setDefaultUncaughtExceptionHandler((_, error) -> report(Map.of("failed", error.toString())));
        Thread.ofPlatform().start(() -> read(settings, partitions));
        Thread input = Thread.ofPlatform().start(() -> IO.readln());
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (int number = 0; input.isAlive(); number++) {
                for (var partition : partitions) send(producer, partition, number);
                Thread.sleep(roundMs);
            }
        }
        report(Map.of("finished", true));
    }

    static void send(KafkaProducer<String, String> producer, TopicPartition to, int number) {
        producer.send(new ProducerRecord<>(to.topic(), to.partition(), null, "" + number), (stored, error) -> {
            if (error == null) reportRecord("acked", to.partition(), stored.offset(), number);
            else report(Map.of("failed", error.toString()));
        });
    }

    static void read(Map<String, Object> settings, List<TopicPartition> partitions) {
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(partitions);
            consumer.seekToBeginning(partitions);
            while (true) {
                for (var record : consumer.poll(Duration.ofSeconds(1)))
                    reportRecord("read", record.partition(), record.offset(), Integer.parseInt(record.value()));
            }
        }
    }

    static void reportRecord(String what, int partition, long offset, int number) {
        report(Map.of(what, List.of(partition, offset, number), "atMs", System.currentTimeMillis()));
    }

    static void report(Map<String, Object> line) {
        try {
            IO.println(JSON.writeValueAsString(line));
        } catch (IOException error) {
            throw new IllegalStateException(error);
        }
    }
}
