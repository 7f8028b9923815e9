import java.io.FileReader;
import java.time.Duration;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.JoinWindows;
import org.apache.kafka.streams.kstream.KStream;

/**
 * Joins orders (id, customer) with their payments into shop-paid, and counts the paid orders of each customer into shop-totals, exactly
 * once. Runs until its standard input ends. Arguments: a file of client settings, the brokers, and a state directory.
 */
public class Shop {
  public static void main(String[] args) throws Exception {
    Properties settings = new Properties();
    settings.load(new FileReader(args[0]));
    settings.put("bootstrap.servers", args[1]);
    settings.put("state.dir", args[2]);
    settings.put("application.id", "shop");
    settings.put("processing.guarantee", "exactly_once_v2");
    settings.put("replication.factor", "3");
    settings.put("statestore.cache.max.bytes", "0");
    settings.put("repartition.purge.interval.ms", "500");
    settings.put("consumer.session.timeout.ms", "10000");
    settings.put("default.dsl.store", "in_memory");
    settings.put("default.key.serde", Serdes.StringSerde.class);
    settings.put("default.value.serde", Serdes.StringSerde.class);

    StreamsBuilder builder = new StreamsBuilder();
    KStream<String, String> paid = builder.<String, String>stream("orders").join(
        builder.<String, String>stream("payments"),
        (customer, amount) -> customer,
        JoinWindows.ofTimeDifferenceAndGrace(Duration.ofHours(1), Duration.ofHours(1)));
    paid.to("shop-paid");
    paid.groupBy((id, customer) -> customer).count().toStream().mapValues(String::valueOf).to("shop-totals");

    try (KafkaStreams streams = new KafkaStreams(builder.build(), settings)) {
      streams.setUncaughtExceptionHandler(error -> {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
        return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
      });
      streams.start();
      System.in.readAllBytes();
    }
  }
}
