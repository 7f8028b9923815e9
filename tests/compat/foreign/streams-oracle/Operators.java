import java.io.*;
import java.nio.file.*;
import java.time.Duration;
import java.util.*;
import java.util.stream.Collectors;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.common.utils.Bytes;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.streams.state.*;

/**
 * Runs topologies of Kafka Streams in its TopologyTestDriver, for tests/compat/streams/oracle.ts. The argument is a state directory.
 * Each input line is "OPERATOR SIZE SECOND GRACE TOPIC:KEY:VALUE:TIME…", where "-" is null. Each output line is "KEY=VALUE@TIME…".
 */
public class Operators {
  public static void main(String[] args) throws IOException {
    var properties = new Properties();
    properties.put("application.id", "oracle");
    properties.put("bootstrap.servers", "127.0.0.1:0"); // The test driver opens no connection.
    properties.put("state.dir", args[0]);
    properties.put("default.key.serde", Serdes.StringSerde.class);
    properties.put("default.value.serde", Serdes.StringSerde.class);
    properties.put("dsl.store.suppliers.class", BuiltInDslStoreSuppliers.InMemoryDslStoreSuppliers.class);
    // Without these settings, the cache and the wall clock would decide which results appear.
    properties.put("statestore.cache.max.bytes", 0);
    properties.put("__emit.interval.ms.kstreams.outer.join.spurious.results.fix__", 0L);
    properties.put("__emit.interval.ms.kstreams.windowed.aggregation__", 0L);
    var lines = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = lines.readLine()) != null; ) System.out.println(run(line.split(" "), properties));
  }

  static String run(String[] words, Properties properties) {
    var builder = new StreamsBuilder(new TopologyConfig(new StreamsConfig(properties)));
    define(builder, words[0], ms(words[1]), ms(words[2]), ms(words[3])).mapValues(value -> "" + value).to("out");
    try (var driver = new TopologyTestDriver(builder.build(), properties)) {
      for (String input : Arrays.copyOfRange(words, 4, words.length)) {
        var parts = input.split(":");
        driver.createInputTopic(parts[0], new StringSerializer(), new StringSerializer())
            .pipeInput(orNull(parts[1]), orNull(parts[2]), Long.parseLong(parts[3]));
      }
      return driver.createOutputTopic("out", new StringDeserializer(), new StringDeserializer()).readRecordsToList().stream()
          .map(record -> record.key() + "=" + record.value() + "@" + record.timestamp())
          .collect(Collectors.joining(" "));
    }
  }

  static KStream<String, ?> define(StreamsBuilder b, String operator, Duration size, Duration second, Duration grace) {
    var name = operator.split("/");
    var variant = name.length > 1 ? name[1] : "";
    var emit = variant.equals("final") ? EmitStrategy.onWindowClose() : EmitStrategy.onWindowUpdate();
    return switch (name[0]) {
      case "stateless" -> stream(b, "l").filter((key, value) -> code(value) % 3 != 0)
          .flatMapValues(value -> Collections.nCopies(code(value) % 4, value)).mapValues(value -> value + "!")
          .selectKey((key, value) -> key + value);
      case "branch" -> {
        var branches = stream(b, "l").split(Named.as("b-")).branch((key, value) -> code(value) % 2 == 0, Branched.as("two"))
            .branch((key, value) -> code(value) % 3 == 0, Branched.as("three")).defaultBranch(Branched.as("rest"));
        yield branches.get("b-two").mapValues(value -> value + 2).merge(branches.get("b-three").mapValues(value -> value + 3))
            .merge(branches.get("b-rest")).merge(stream(b, "r"));
      }
      case "table" -> table(b, "l").filter((key, value) -> code(value) % 3 != 0).mapValues(value -> value + "!").toStream();
      case "to-table" -> stream(b, "l").selectKey((key, value) -> foreignKey(value)).toTable().toStream();
      case "count" -> stream(b, "l").groupByKey().count().toStream();
      case "reduce" -> stream(b, "l").groupByKey().reduce((earlier, later) -> earlier + later).toStream();
      case "aggregate" -> stream(b, "l").groupBy((key, value) -> foreignKey(value)).aggregate(() -> "", Operators::add).toStream();
      case "regroup" -> table(b, "l").groupBy((key, value) -> KeyValue.pair(foreignKey(value), value))
          .aggregate(() -> "", Operators::add, (key, value, all) -> all.replace(value, "")).toStream();
      case "tumbling" -> windows(stream(b, "l").groupByKey().windowedBy(TimeWindows.ofSizeAndGrace(size, grace))
          .emitStrategy(emit).aggregate(() -> "", Operators::add, retained()));
      case "hopping" -> windows(stream(b, "l").groupByKey().windowedBy(TimeWindows.ofSizeAndGrace(size, grace).advanceBy(second))
          .emitStrategy(emit).aggregate(() -> "", Operators::add, retained()));
      case "sliding" -> windows(stream(b, "l").groupByKey().windowedBy(SlidingWindows.ofTimeDifferenceAndGrace(size, grace))
          .emitStrategy(emit).aggregate(() -> "", Operators::add, retained()));
      // The in-memory session store emits no final results, so the last update of each session stands for them.
      case "session" -> windows(stream(b, "l").groupByKey().windowedBy(SessionWindows.ofInactivityGapAndGrace(size, grace))
          .aggregate(() -> "", Operators::add, Operators::add,
              // Allowance: with the default retention, the store deletes a session 1 ms before the session closes.
              Materialized.<String, String, SessionStore<Bytes, byte[]>>as("sessions").withRetention(size.plus(grace).plusMillis(1))));
      case "stream-stream" -> {
        var within = JoinWindows.ofTimeDifferenceAndGrace(size, grace).before(second);
        var left = stream(b, "l");
        var right = stream(b, "r");
        yield variant.equals("inner") ? left.join(right, Operators::pair, within)
            : variant.equals("left") ? left.leftJoin(right, Operators::pair, within) : left.outerJoin(right, Operators::pair, within);
      }
      case "stream-table", "stream-versioned", "stream-lookup" -> {
        var left = name[0].equals("stream-lookup") ? stream(b, "l").selectKey((key, value) -> foreignKey(value)) : stream(b, "l");
        var right = name[0].equals("stream-versioned")
            ? b.table("r", Materialized.<String, String>as(Stores.persistentVersionedKeyValueStore("versions", grace)))
            : table(b, "r");
        yield variant.equals("inner") ? left.join(right, Operators::pair) : left.leftJoin(right, Operators::pair);
      }
      case "table-table" -> {
        var left = table(b, "l");
        var right = table(b, "r");
        yield (variant.equals("inner") ? left.join(right, Operators::pair)
            : variant.equals("left") ? left.leftJoin(right, Operators::pair) : left.outerJoin(right, Operators::pair)).toStream();
      }
      case "foreign-key" -> {
        var left = table(b, "l");
        var right = table(b, "r");
        yield (variant.equals("inner") ? left.join(right, (String value) -> foreignKey(value), Operators::pair)
            : left.leftJoin(right, (String value) -> foreignKey(value), Operators::pair)).toStream();
      }
      default -> throw new IllegalArgumentException("Unknown operator " + operator);
    };
  }

  /** Ottla's streams skip tombstones by default. */
  static KStream<String, String> stream(StreamsBuilder builder, String topic) {
    return builder.<String, String>stream(topic).filter((key, value) -> value != null);
  }

  static KTable<String, String> table(StreamsBuilder builder, String topic) {
    return builder.table(topic);
  }

  /** With the default retention, a jump in time deletes windows before their final results are emitted. */
  static Materialized<String, String, WindowStore<Bytes, byte[]>> retained() {
    return Materialized.<String, String, WindowStore<Bytes, byte[]>>as("windows").withRetention(Duration.ofDays(1));
  }

  static KStream<String, String> windows(KTable<Windowed<String>, String> table) {
    return table.toStream((key, value) -> key.key() + "[" + key.window().start() + "," + key.window().end() + "]");
  }

  /** Values are distinct letters, so the sorted letters show exactly which records an aggregate contains. */
  static String add(String key, String letters, String others) {
    var all = (letters + others).toCharArray();
    Arrays.sort(all);
    return new String(all);
  }

  static String foreignKey(String value) {
    return code(value) % 4 == 3 ? null : "abc".substring(code(value) % 4, code(value) % 4 + 1);
  }

  static String pair(String left, String right) {
    return left + "+" + right;
  }

  static int code(String value) {
    return value.charAt(0);
  }

  static String orNull(String text) {
    return text.equals("-") ? null : text;
  }

  static Duration ms(String text) {
    return Duration.ofMillis(Long.parseLong(text));
  }
}
