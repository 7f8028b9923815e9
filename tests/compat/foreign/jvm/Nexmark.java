import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.ObjectReader;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Properties;
import java.util.Set;
import org.apache.kafka.common.serialization.Serde;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.streams.processor.api.ContextualProcessor;
import org.apache.kafka.streams.processor.api.Record;

/**
 * The Kafka Streams side of tests/compat/nexmark. queries.ts there has the same queries, and application.ts the same input and output.
 * Inputs and results are JSON. Internal keys and numeric values are binary, which is the cheapest form here.
 */
public class Nexmark {
  public static class Person { public long id, dateTime; public String name, email, creditCard, city, state, extra; }
  public static class Auction { public long id, initialBid, reserve, dateTime, expires, seller, category; public String itemName, description, extra; }
  public static class Bid { public long auction, bidder, price, dateTime; public String extra; }
  public static class Event { public Person person; public Auction auction; public Bid bid; }
  public record Seller(String name, String city, String state) {}
  public record Winner(long start, long auction, long bidder, long score) {}
  public record Entry(String name, long window) {}
  public record NewSeller(long start, String name) {}
  public record Session(long start, long end, long bids) {}
  public record Statistics(long bids, long low, long medium, long high, long min, long max, long sum, long average) {}

  static final ObjectMapper JSON = new ObjectMapper();
  static final Serde<Long> LONG = Serdes.Long();
  static final Serde<String> TEXT = Serdes.String();
  static final Serde<long[]> LONGS = Serdes.serdeFrom((topic, numbers) -> {
    if (numbers == null) return null;
    ByteBuffer bytes = ByteBuffer.allocate(Long.BYTES * numbers.length);
    for (long number : numbers) bytes.putLong(number);
    return bytes.array();
  }, (topic, bytes) -> {
    if (bytes == null) return null;
    long[] numbers = new long[bytes.length / Long.BYTES];
    ByteBuffer.wrap(bytes).asLongBuffer().get(numbers);
    return numbers;
  });
  static final Duration WINDOW = Duration.ofSeconds(10);
  static final Duration ADVANCE = Duration.ofSeconds(2);
  static final TimeWindows TUMBLING = TimeWindows.ofSizeWithNoGrace(WINDOW);
  static final long DAY_MS = 86_400_000;
  static final Set<String> STATES = Set.of("OR", "ID", "CA");

  public static void main(String[] arguments) throws Exception {
    var lines = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = lines.readLine()) != null; ) {
      try (KafkaStreams streams = start(arguments[0], line.split("\t"))) {
        while (line.startsWith("state\t") && !lines.ready()) {
          Thread.sleep(500);
          System.out.println(role(streams));
        }
        lines.readLine();
      }
      System.out.println("stopped");
    }
  }

  static KafkaStreams start(String brokers, String[] arguments) {
    String query = arguments[0], id = arguments[1], input = arguments[2];
    StreamsBuilder builder = new StreamsBuilder();
    if (query.equals("state")) state(builder.stream(input, Consumed.with(TEXT, TEXT))).to(id + "-results", Produced.with(TEXT, TEXT));
    else {
      KStream<String, ?> results = query(query, builder.stream(input, Consumed.with(TEXT, json(Event.class))));
      results.mapValues(value -> (Object) value).to(id + "-results", Produced.with(TEXT, json(Object.class)));
    }
    Properties settings = new Properties();
    settings.put("bootstrap.servers", brokers);
    settings.put("application.id", id);
    settings.put("state.dir", arguments[3]);
    settings.put("commit.interval.ms", arguments[4]);
    settings.put("processing.guarantee", "exactly_once_v2");
    settings.put("statestore.cache.max.bytes", 128 << 20);
    settings.put("producer.batch.size", 256 << 10);
    settings.put("num.standby.replicas", query.equals("state") ? 1 : 0);
    settings.put("main.consumer.session.timeout.ms", 6000);
    settings.put("main.consumer.heartbeat.interval.ms", 1000);
    KafkaStreams streams = new KafkaStreams(builder.build(), settings);
    streams.setUncaughtExceptionHandler(error -> {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
      return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
    });
    streams.start();
    return streams;
  }

  static String role(KafkaStreams streams) {
    if (streams.state() != KafkaStreams.State.RUNNING) return "waiting";
    var thread = streams.metadataForLocalThreads().iterator().next();
    if (!thread.activeTasks().isEmpty()) return "active";
    if (thread.standbyTasks().isEmpty()) return "waiting";
    var lags = streams.allLocalStorePartitionLags().get("rows");
    return lags != null && lags.get(0).offsetLag() <= 2 ? "standby" : "waiting";
  }

  static KStream<String, String> state(KStream<String, String> rows) {
    return rows.groupByKey().reduce(String::concat, Materialized.as("rows")).toStream().filter((key, text) -> text.endsWith("?"));
  }

  static KStream<String, ?> query(String name, KStream<String, Event> events) {
    return switch (name) {
      case "q1" -> bids(events).map((key, bid) -> {
        bid.price = bid.price * 908 / 1000;
        return KeyValue.pair(Long.toString(bid.auction), bid);
      });
      case "q3" -> q3(events);
      case "q5" -> winners(ADVANCE, bids(events).map((key, bid) -> KeyValue.pair(bid.auction, 1L))
          .groupByKey(Grouped.with(LONG, LONG)).windowedBy(TUMBLING.advanceBy(ADVANCE)).count()
          .suppress(untilClosed()).toStream().mapValues(count -> new long[] {0, count}));
      case "q7" -> winners(WINDOW, bids(events).map((key, bid) -> KeyValue.pair(bid.auction, new long[] {bid.bidder, bid.price}))
          .groupByKey(Grouped.with(LONG, LONGS)).windowedBy(TUMBLING).reduce((best, bid) -> bid[1] > best[1] ? bid : best)
          .suppress(untilClosed()).toStream());
      case "q8" -> q8(events);
      case "q11" -> bids(events).map((key, bid) -> KeyValue.pair(bid.bidder, 1L))
          .groupByKey(Grouped.with(LONG, LONG)).windowedBy(SessionWindows.ofInactivityGapWithNoGrace(WINDOW)).count()
          .suppress(untilClosed()).toStream().filter((key, count) -> count != null)
          .map((key, count) -> KeyValue.pair(key.key().toString(), new Session(key.window().start(), key.window().end(), count)));
      case "q17" -> q17(events);
      default -> throw new IllegalArgumentException("There is no query " + name);
    };
  }

  static KStream<String, Bid> bids(KStream<String, Event> events) {
    return events.filter((key, event) -> event.bid != null).mapValues(event -> event.bid);
  }

  static KStream<String, Seller> q3(KStream<String, Event> events) {
    KTable<Long, Seller> sellers = events.filter((key, event) -> event.person != null && STATES.contains(event.person.state))
        .map((key, event) -> KeyValue.pair(event.person.id, new Seller(event.person.name, event.person.city, event.person.state)))
        .toTable(Materialized.with(LONG, json(Seller.class)));
    return events.filter((key, event) -> event.auction != null && event.auction.category == 10)
        .map((key, event) -> KeyValue.pair(event.auction.id, event.auction.seller))
        .toTable(Materialized.with(LONG, LONG))
        .join(sellers, (Long seller) -> seller, (id, seller) -> seller)
        .toStream((auction, seller) -> auction.toString());
  }

  /** The values are the bidder and the score of an auction in a window. The result is the best auction of each window. */
  static KStream<String, Winner> winners(Duration advance, KStream<Windowed<Long>, long[]> scores) {
    return scores
        .process(() -> new ContextualProcessor<Windowed<Long>, long[], Long, long[]>() {
          @Override
          public void process(Record<Windowed<Long>, long[]> score) {
            Window window = score.key().window();
            long[] value = {score.key().key(), score.value()[0], score.value()[1]};
            context().forward(new Record<>(window.start(), value, window.end() - 1));
          }
        })
        .groupByKey(Grouped.with(LONG, LONGS)).windowedBy(TimeWindows.ofSizeWithNoGrace(advance))
        .reduce((best, one) -> one[2] > best[2] || (one[2] == best[2] && one[0] < best[0]) ? one : best)
        .suppress(untilClosed()).toStream()
        .map((key, best) -> KeyValue.pair(Long.toString(best[0]), new Winner(key.key(), best[0], best[1], best[2])));
  }

  static KStream<String, NewSeller> q8(KStream<String, Event> events) {
    KStream<Long, Entry> entries = events.filter((key, event) -> event.bid == null)
        .map((key, event) -> event.person != null
            ? KeyValue.pair(event.person.id, new Entry(event.person.name, event.person.dateTime / WINDOW.toMillis()))
            : KeyValue.pair(event.auction.seller, new Entry(null, event.auction.dateTime / WINDOW.toMillis())))
        .repartition(Repartitioned.with(LONG, json(Entry.class)));
    return entries.filter((id, entry) -> entry.name() != null)
        .join(entries.filter((id, entry) -> entry.name() == null), (person, auction) -> person.window() == auction.window() ? person.name() : "",
            JoinWindows.ofTimeDifferenceWithNoGrace(WINDOW), StreamJoined.with(LONG, json(Entry.class), json(Entry.class)))
        .filter((id, name) -> !name.isEmpty())
        .groupByKey(Grouped.with(LONG, TEXT)).windowedBy(TUMBLING).reduce((first, name) -> first)
        .suppress(untilClosed()).toStream()
        .map((key, name) -> KeyValue.pair(key.key().toString(), new NewSeller(key.window().start(), name)));
  }

  static KStream<String, Statistics> q17(KStream<String, Event> events) {
    return bids(events).map((key, bid) -> KeyValue.pair(bid.auction + "/" + bid.dateTime / DAY_MS, bid.price))
        .groupByKey(Grouped.with(TEXT, LONG))
        .aggregate(() -> new long[] {0, 0, 0, Long.MAX_VALUE, 0, 0}, (key, price, totals) -> {
          totals[price < 10_000 ? 0 : price < 1_000_000 ? 1 : 2]++;
          totals[3] = Math.min(totals[3], price);
          totals[4] = Math.max(totals[4], price);
          totals[5] += price;
          return totals;
        }, Materialized.with(TEXT, LONGS))
        .toStream().mapValues(totals -> {
          long bids = totals[0] + totals[1] + totals[2];
          return new Statistics(bids, totals[0], totals[1], totals[2], totals[3], totals[4], totals[5], totals[5] / bids);
        });
  }

  static Suppressed<Windowed<?>> untilClosed() {
    return Suppressed.untilWindowCloses(Suppressed.BufferConfig.unbounded());
  }

  static <T> Serde<T> json(Class<T> type) {
    ObjectReader reader = JSON.readerFor(type);
    return Serdes.serdeFrom((topic, value) -> {
      try {
        return value == null ? null : JSON.writeValueAsBytes(value);
      } catch (IOException error) {
        throw new UncheckedIOException(error);
      }
    }, (topic, bytes) -> {
      try {
        return bytes == null ? null : reader.<T>readValue(bytes);
      } catch (IOException error) {
        throw new UncheckedIOException(error);
      }
    });
  }
}
