/*
 * Runs Kafka's performance tools repeatedly in one JVM, so that they are compiled once.
 *
 *   java -cp 'KAFKA_JARS/*' KafkaTools.java
 *
 * The program is a session (generator-session.ts). It prints {} when it is ready. A line of standard input has the name of a tool (see
 * `main`) and its arguments, separated by tabs. The response is the tool's output, with tabs in place of line breaks.
 */
import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicIntegerArray;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.RetriableCommitFailedException;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.tools.ConsumerPerformance;
import org.apache.kafka.tools.ProducerPerformance;

public class KafkaTools {
  static final int CLIENTS = 4;
  static final int KEYS = 10_000;

  public static void main(String[] unused) throws Exception {
    var input = new BufferedReader(new InputStreamReader(System.in));
    var responses = System.out;
    OpenMessaging clients = null;
    responses.println("{}");
    for (String line; (line = input.readLine()) != null; ) {
      var output = new ByteArrayOutputStream();
      System.setOut(new PrintStream(output, true));
      String[] words = line.split("\t");
      String[] arguments = Arrays.copyOfRange(words, 1, words.length);
      switch (words[0]) {
        case "producer" -> ProducerPerformance.main(arguments);
        case "consumer" -> ConsumerPerformance.main(arguments);
        case "keyed" -> keyed(arguments);
        case "connect" -> clients = new OpenMessaging(arguments);
        case "exchange" -> clients.exchange(arguments);
        case "disconnect" -> { if (clients != null) clients.close(); }
        default -> throw new IllegalArgumentException("Unknown tool: " + words[0]);
      }
      responses.println(output.toString().replace('\n', '\t'));
    }
  }

  /**
   * BOOTSTRAP TOPIC PARTITIONS RATE RECORDS BYTES: four producers send records with random keys at a steady rate, so that most batches have
   * one record, and four consumers share the partitions. It returns when they have all records.
   */
  static void keyed(String[] arguments) throws Exception {
    String bootstrap = arguments[0], topic = arguments[1];
    int partitions = Integer.parseInt(arguments[2]), rate = Integer.parseInt(arguments[3]), records = Integer.parseInt(arguments[4]);
    var value = new byte[Integer.parseInt(arguments[5])];
    var consumed = new AtomicLong();
    var threads = Executors.newFixedThreadPool(CLIENTS);
    var consuming = new ArrayList<Future<?>>();
    var producers = new ArrayList<KafkaProducer<byte[], byte[]>>();
    for (int client = 0; client < CLIENTS; client++) {
      var own = new ArrayList<TopicPartition>();
      for (int partition = client; partition < partitions; partition += CLIENTS) own.add(new TopicPartition(topic, partition));
      var consumer = new KafkaConsumer<>(Map.of("bootstrap.servers", bootstrap), new ByteArrayDeserializer(), new ByteArrayDeserializer());
      consumer.assign(own);
      consumer.seekToEnd(own);
      own.forEach(consumer::position);
      consuming.add(threads.submit(() -> {
        while (consumed.get() < records) consumed.addAndGet(consumer.poll(Duration.ofMillis(100)).count());
        consumer.close();
      }));
      Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "linger.ms", 1);
      producers.add(new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer()));
    }
    producers.forEach(producer -> producer.partitionsFor(topic));
    var random = new Random(1);
    long start = System.nanoTime();
    for (int sent = 0; sent < records; sent++) {
      LockSupport.parkNanos(start + sent * 1_000_000_000L / rate - System.nanoTime());
      producers.get(sent % CLIENTS).send(new ProducerRecord<>(topic, Integer.toString(random.nextInt(KEYS)).getBytes(), value));
    }
    producers.forEach(KafkaProducer::close);
    for (var one : consuming) one.get();
    threads.shutdown();
  }
}

/**
 * The clients of the OpenMessaging Benchmark's workload: four producers of records without keys, and a group of four consumers that commit
 * after each poll. They connect before the measurement.
 */
class OpenMessaging {
  static final int CLIENTS = KafkaTools.CLIENTS;

  final String topic;
  final List<KafkaProducer<byte[], byte[]>> producers = new ArrayList<>();
  final List<Future<?>> tasks = new ArrayList<>();
  final ExecutorService threads = Executors.newCachedThreadPool(task -> {
    var thread = new Thread(task);
    thread.setDaemon(true);
    return thread;
  });
  /** For each consumer, the number of partitions whose position it knows. */
  final AtomicIntegerArray assigned = new AtomicIntegerArray(CLIENTS);
  final AtomicInteger claimed = new AtomicInteger(), received = new AtomicInteger();
  volatile long[] latencies;
  volatile Exception failure;
  volatile boolean isClosing;

  /** BOOTSTRAP TOPIC PARTITIONS BATCH_BYTES: returns when each consumer has its share of the partitions. */
  OpenMessaging(String[] arguments) throws Exception {
    topic = arguments[1];
    Map<String, Object> producing = Map.of("bootstrap.servers", arguments[0], "linger.ms", 1, "batch.size", arguments[3]);
    Map<String, Object> consuming = Map.of("bootstrap.servers", arguments[0], "group.id", topic, "enable.auto.commit", false,
        "max.partition.fetch.bytes", 10 << 20, "heartbeat.interval.ms", 500);
    for (int client = 0; client < CLIENTS; client++) {
      int index = client;
      tasks.add(threads.submit(() -> consume(index, consuming)));
      producers.add(new KafkaProducer<>(producing, new ByteArraySerializer(), new ByteArraySerializer()));
    }
    producers.forEach(producer -> producer.partitionsFor(topic));
    int share = Integer.parseInt(arguments[2]) / CLIENTS;
    waitUntil(() -> IntStream.range(0, CLIENTS).allMatch(index -> assigned.get(index) == share));
  }

  /** RATE RECORDS BYTES: prints percentiles of the ms from a record's due time to its consumer. A RATE of 0 is as fast as possible. */
  void exchange(String[] arguments) throws Exception {
    int rate = Integer.parseInt(arguments[0]), records = Integer.parseInt(arguments[1]), bytes = Integer.parseInt(arguments[2]);
    latencies = new long[records];
    long start = System.nanoTime();
    for (int client = 0; client < CLIENTS; client++) {
      int index = client;
      tasks.add(threads.submit(() -> {
        // A producer has copied the value when `send` returns.
        var value = ByteBuffer.allocate(bytes);
        new Random(index).nextBytes(value.array());
        for (int sent = index; sent < records; sent += CLIENTS) {
          long due = rate == 0 ? System.nanoTime() : start + sent * 1_000_000_000L / rate;
          while (System.nanoTime() < due) LockSupport.parkNanos(due - System.nanoTime());
          producers.get(index).send(new ProducerRecord<>(topic, value.putLong(0, due).array()), (unused, error) -> note(error));
        }
      }));
    }
    waitUntil(() -> received.get() == records);
    // The first tenth includes the producers' new connections.
    long[] counted = Arrays.stream(latencies, records / 10, records).sorted().toArray();
    System.out.print("{\"p50\":" + counted[counted.length / 2] / 1e6 + ",\"p99\":" + counted[(int) (counted.length * 0.99)] / 1e6 + "}");
  }

  void close() throws Exception {
    isClosing = true;
    producers.forEach(KafkaProducer::close);
    for (var task : tasks) task.get();
    threads.shutdown();
  }

  private void consume(int index, Map<String, Object> settings) {
    try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
      consumer.subscribe(List.of(topic));
      while (!isClosing) {
        var records = consumer.poll(Duration.ofMillis(100));
        if (latencies == null) {
          consumer.assignment().forEach(consumer::position);
          assigned.set(index, consumer.assignment().size());
        }
        if (records.isEmpty()) continue;
        int at = claimed.getAndAdd(records.count());
        for (var record : records) latencies[at++] = System.nanoTime() - ByteBuffer.wrap(record.value()).getLong();
        received.addAndGet(records.count());
        // A saturated broker completes fewer commits than the consumer sends, so some time out. The next one replaces them.
        consumer.commitAsync(records.nextOffsets(), (unused, error) -> {
          if (!isClosing && !(error instanceof RetriableCommitFailedException)) note(error);
        });
      }
    }
  }

  private void note(Exception error) {
    if (error != null) failure = error;
  }

  /** Throws the failure of any client. */
  private void waitUntil(BooleanSupplier condition) throws Exception {
    while (!condition.getAsBoolean()) {
      // Kafka's errors have no stack trace, without which the source launcher cannot print them.
      if (failure != null) throw new IllegalStateException("A client failed: " + failure);
      for (var task : tasks) if (task.isDone()) task.get();
      Thread.sleep(10);
    }
  }
}
