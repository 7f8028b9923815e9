// Runs share consumers with Apache Kafka's Java client, each in its own thread. Arguments: bootstrap, group, topic, number of
// consumers, number of records, and optionally settings of the consumers as name=value. The records have the values 0, 1, 2 …
//
// What a consumer does with a record depends on its value and on how often it was delivered: see `typeOf`. Each acknowledgement is
// printed as a line: consumer, value, delivery, type, and the time of the delivery in ms since 1970.
// The program exits when every record is accepted or archived.

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

public class ShareMembers {
    static final Set<String> FINISHED = ConcurrentHashMap.newKeySet();
    static final int DELIVERIES_MAX = 5;

    public static void main(String[] args) throws Exception {
        int records = Integer.parseInt(args[4]);
        List<Thread> threads = new ArrayList<>();
        for (int i = 0; i < Integer.parseInt(args[3]); i++) {
            String name = "c" + i;
            Thread thread = new Thread(() -> consume(name, args, records));
            thread.start();
            threads.add(thread);
        }
        for (Thread thread : threads) thread.join();
    }

    static void consume(String name, String[] args, int records) {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", args[0]);
        settings.put("group.id", args[1]);
        settings.put("client.id", name);
        settings.put("share.acknowledgement.mode", "explicit");
        for (int i = 5; i < args.length; i++) settings.put(args[i].split("=")[0], args[i].split("=")[1]);
        StringDeserializer text = new StringDeserializer();
        try (KafkaShareConsumer<String, String> consumer = new KafkaShareConsumer<>(settings, text, text)) {
            consumer.subscribe(List.of(args[2]));
            while (FINISHED.size() < records) poll(name, consumer);
        } catch (RuntimeException failure) {
            failure.printStackTrace();
            System.exit(1);
        }
    }

    static void poll(String name, KafkaShareConsumer<String, String> consumer) {
        ConsumerRecords<String, String> polled = consumer.poll(Duration.ofMillis(200));
        long atMs = System.currentTimeMillis();
        List<String> lines = new ArrayList<>();
        List<String> finished = new ArrayList<>();
        for (ConsumerRecord<String, String> record : polled) {
            int delivery = record.deliveryCount().get();
            AcknowledgeType type = typeOf(Integer.parseInt(record.value()), delivery);
            consumer.acknowledge(record, type);
            lines.add(name + " " + record.value() + " " + delivery + " " + type + " " + atMs);
            boolean isGivenUp = type == AcknowledgeType.RELEASE && delivery == DELIVERIES_MAX;
            if (type != AcknowledgeType.RELEASE || isGivenUp) finished.add(record.value());
        }
        Map<TopicIdPartition, Optional<KafkaException>> results = consumer.commitSync();
        for (Optional<KafkaException> result : results.values()) if (result.isPresent()) throw result.get();
        synchronized (FINISHED) {
            for (String line : lines) System.out.println(line);
        }
        FINISHED.addAll(finished);
    }

    /** Every 10th record is rejected, every 7th is released once, and every 50th is released until it reaches the delivery limit. */
    static AcknowledgeType typeOf(int value, int delivery) {
        if (value % 50 == 1) return AcknowledgeType.RELEASE;
        if (value % 10 == 0) return AcknowledgeType.REJECT;
        return value % 7 == 0 && delivery == 1 ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT;
    }
}
