// Copies one topic to another with Spring Kafka. The listener container manages the transactions, and a KafkaTemplate writes the records.
// Some transactions fail and are retried. Arguments: bootstrap, source, target, and the name used for the group and the producers.

import java.util.HashMap;
import java.util.Map;
import java.util.Random;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.BatchMessageListener;
import org.springframework.kafka.listener.ContainerProperties;
import org.springframework.kafka.listener.DefaultAfterRollbackProcessor;
import org.springframework.kafka.listener.KafkaMessageListenerContainer;
import org.springframework.kafka.transaction.KafkaTransactionManager;
import org.springframework.util.backoff.FixedBackOff;

public class SpringCopy {
    static final double FAILING_SHARE = 0.1;

    public static void main(String[] args) throws Exception {
        String bootstrap = args[0], source = args[1], target = args[2], name = args[3];
        // After a crash, the listener waits this long for its offsets, because Spring creates its producer with the first
        // transaction.
        var producers = new DefaultKafkaProducerFactory<byte[], byte[]>(Map.of("bootstrap.servers", bootstrap,
                "transaction.timeout.ms", 5_000, "reconnect.backoff.max.ms", 200,
                "key.serializer", ByteArraySerializer.class, "value.serializer", ByteArraySerializer.class));
        producers.setTransactionIdPrefix(name + "-");
        var template = new KafkaTemplate<>(producers);
        Map<String, Object> consuming = new HashMap<>(Map.of("bootstrap.servers", bootstrap, "group.id", name,
                "group.instance.id", name, "session.timeout.ms", 6_000, "heartbeat.interval.ms", 500,
                "auto.offset.reset", "earliest", "isolation.level", "read_committed", "max.poll.records", 20));
        consuming.putAll(Map.of("fetch.max.wait.ms", 50, "reconnect.backoff.max.ms", 200,
                "key.deserializer", ByteArrayDeserializer.class, "value.deserializer", ByteArrayDeserializer.class));

        var random = new Random();
        var properties = new ContainerProperties(source);
        properties.setKafkaAwareTransactionManager(new KafkaTransactionManager<>(producers));
        properties.setMessageListener((BatchMessageListener<byte[], byte[]>) records -> {
            for (var record : records) template.send(target, record.partition(), null, record.value());
            if (random.nextDouble() < FAILING_SHARE) throw new IllegalStateException("made to fail");
        });
        var container = new KafkaMessageListenerContainer<>(
                new DefaultKafkaConsumerFactory<byte[], byte[]>(consuming), properties);
        // By default, Spring skips a record that has failed ten times.
        container.setAfterRollbackProcessor(new DefaultAfterRollbackProcessor<>(new FixedBackOff(0, Long.MAX_VALUE)));
        container.start();
        System.out.println("ready");
        while (container.isRunning()) Thread.sleep(100);
        System.out.println("ended: its container has stopped");
        Runtime.getRuntime().halt(1);
    }
}
