// A Kafka Streams application with exactly_once_v2 that counts words, and joins each line with the name for its key, until it is stopped.
// Arguments: bootstrap, name prefix, state directory, group protocol ("classic" or "streams"),
// and for a static member its instance id.

import java.util.List;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;

public class Words {
    public static void main(String[] args) throws Exception {
        String prefix = args[1];
        var settings = new Properties();
        settings.put("bootstrap.servers", args[0]);
        settings.put("application.id", prefix + "-words");
        settings.put("state.dir", args[2]);
        settings.put("processing.guarantee", "exactly_once_v2");
        settings.put("default.key.serde", Serdes.StringSerde.class);
        settings.put("default.value.serde", Serdes.StringSerde.class);
        // Emits every count, so that a wrong one is visible.
        settings.put("statestore.cache.max.bytes", 0);
        settings.put("commit.interval.ms", 100);
        settings.put("num.stream.threads", 2);
        settings.put("consumer.auto.offset.reset", "earliest");
        settings.put("group.protocol", args[3]);
        // With the "streams" group protocol, these settings are configured on the broker.
        if (args[3].equals("classic")) {
            settings.put("consumer.session.timeout.ms", 6_000);
            settings.put("consumer.heartbeat.interval.ms", 500);
        }
        settings.put("producer.transaction.timeout.ms", 10_000);

        if (args.length > 4) settings.put("consumer.group.instance.id", args[4]);

        var builder = new StreamsBuilder();
        var lines = builder.<String, String>stream(prefix + "-lines");
        lines.flatMapValues(line -> List.of(line.split(" "))).groupBy((key, word) -> word).count().toStream()
                .mapValues((word, count) -> word + " " + count).to(prefix + "-counts");
        var names = builder.<String, String>table(prefix + "-names");
        lines.join(names, (line, name) -> name + ": " + line).to(prefix + "-joined");

        var streams = new KafkaStreams(builder.build(), settings);
        streams.setUncaughtExceptionHandler(error -> {
            System.out.println(("replaced: " + error + ", " + error.getCause()).replace('\n', ' '));
            return StreamThreadExceptionResponse.REPLACE_THREAD;
        });
        streams.setStateListener((next, before) -> {
            if (next == KafkaStreams.State.RUNNING) System.out.println("ready");
        });
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
        Thread.currentThread().join();
    }
}
