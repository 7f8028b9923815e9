// Copies one topic to another in transactions until it is killed. Arguments: bootstrap, source, target, the name used as
// group id and transactional id, and the group protocol. Prints a line for each error, and exits if its producer fails
// fatally.

import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.ApplicationRecoverableException;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class Copy {
    static final int BATCH_MAX = 20;
    // This timeout is shorter than an outage in random-kills.ts.
    static final int DELIVERY_MS = 5_000;

    public static void main(String[] args) {
        String bootstrap = args[0], source = args[1], target = args[2], name = args[3], protocol = args[4];
        Map<String, Object> producing = Map.of("bootstrap.servers", bootstrap, "transactional.id", name,
                "transaction.timeout.ms", 20_000, "reconnect.backoff.max.ms", 200, "linger.ms", 0,
                "delivery.timeout.ms", DELIVERY_MS, "request.timeout.ms", DELIVERY_MS, "max.block.ms", DELIVERY_MS);
        Map<String, Object> consuming = new HashMap<>(Map.of("bootstrap.servers", bootstrap, "group.id", name,
                "group.protocol", protocol, "enable.auto.commit", false,
                "auto.offset.reset", "earliest", "isolation.level", "read_committed", "max.poll.records", BATCH_MAX));
        consuming.putAll(Map.of("fetch.max.wait.ms", 50, "reconnect.backoff.max.ms", 200));
        // With the KIP-848 protocol, a killed static member cannot be replaced until its session expires.
        if (protocol.equals("classic"))
            consuming.putAll(Map.of("group.instance.id", name, "session.timeout.ms", 6_000, "heartbeat.interval.ms", 500));
        try (var producer = new KafkaProducer<>(producing, new ByteArraySerializer(), new ByteArraySerializer());
                var consumer = new KafkaConsumer<>(consuming, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            producer.initTransactions();
            consumer.subscribe(Set.of(source));
            report("ready");
            while (true) copy(consumer, producer, target);
        } catch (KafkaException error) {
            report("ended: " + error);
            Runtime.getRuntime().halt(1);
        }
    }

    static void copy(KafkaConsumer<byte[], byte[]> consumer, KafkaProducer<byte[], byte[]> producer, String target) {
        ConsumerRecords<byte[], byte[]> records = consumer.poll(Duration.ofMillis(500));
        if (records.isEmpty()) return;
        try {
            producer.beginTransaction();
            for (var record : records) producer.send(new ProducerRecord<>(target, record.partition(), null, record.value()));
            producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
            producer.commitTransaction();
        } catch (ApplicationRecoverableException | TimeoutException error) {
            // After a timeout, the transaction may have committed. The next process learns the outcome.
            throw error;
        } catch (KafkaException error) {
            report("aborted: " + error + ", " + error.getCause());
            producer.abortTransaction();
            rewind(consumer);
        }
    }

    static void rewind(KafkaConsumer<byte[], byte[]> consumer) {
        Map<TopicPartition, OffsetAndMetadata> committed = consumer.committed(consumer.assignment());
        for (TopicPartition partition : consumer.assignment()) {
            OffsetAndMetadata offset = committed.get(partition);
            if (offset == null) consumer.seekToBeginning(Set.of(partition));
            else consumer.seek(partition, offset);
        }
    }

    static void report(String what) {
        System.out.println(what.replace('\n', ' '));
    }
}
