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
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.Callable;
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
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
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
    AutoCloseable clients = null;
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
        case "exchange" -> ((OpenMessaging) clients).exchange(arguments);
        case "call" -> clients = new Waits(arguments);
        case "repeat" -> ((Waits) clients).repeat(Double.parseDouble(arguments[0]));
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
class OpenMessaging implements AutoCloseable {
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

  public void close() throws Exception {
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

/** Repeats an operation that an application waits for. waits.c has the same operations, and describes them. */
class Waits implements AutoCloseable {
  final String topic, operation;
  final int partitions, count;
  final byte[] value;
  final List<Caller> callers = new ArrayList<>();
  final ExecutorService threads = Executors.newCachedThreadPool();

  /** BOOTSTRAP TOPIC PARTITIONS OPERATION COUNT BYTES CALLERS: returns when each caller has completed one operation. */
  Waits(String[] arguments) throws Exception {
    topic = arguments[1];
    partitions = Integer.parseInt(arguments[2]);
    operation = arguments[3];
    count = Integer.parseInt(arguments[4]);
    value = new byte[Integer.parseInt(arguments[5])];
    for (int index = 0; index < Integer.parseInt(arguments[6]); index++) callers.add(new Caller(arguments[0], topic + "-" + System.nanoTime()));
    repeat(0);
  }

  void repeat(double seconds) throws Exception {
    long start = System.nanoTime(), end = start + (long) (seconds * 1e9);
    var waited = new ArrayList<Long>();
    var loops = callers.stream().<Callable<List<Long>>>map(caller -> () -> caller.repeatUntil(end)).toList();
    for (var loop : threads.invokeAll(loops)) waited.addAll(loop.get());
    double spent = (System.nanoTime() - start) / 1e9;
    waited.sort(null);
    System.out.print("{\"operations\":" + waited.size() + ",\"seconds\":" + spent + ",\"waited\":{\"p50\":" + waited.get(waited.size() / 2) / 1e6
        + ",\"p99\":" + waited.get((int) (waited.size() * 0.99)) / 1e6 + "}}");
  }

  public void close() {
    for (var caller : callers) {
      caller.producer.close();
      caller.consumer.close();
    }
    threads.shutdown();
  }

  class Caller {
    final KafkaProducer<byte[], byte[]> producer;
    final KafkaConsumer<byte[], byte[]> consumer;
    long turn;

    /** `name` names its group and its transactional id. */
    Caller(String bootstrap, String name) {
      var producing = new HashMap<String, Object>(Map.of("bootstrap.servers", bootstrap, "linger.ms", 0));
      if (operation.equals("transaction")) producing.put("transactional.id", name);
      Map<String, Object> consuming = Map.of("bootstrap.servers", bootstrap, "group.id", name, "enable.auto.commit", false);
      producer = new KafkaProducer<>(producing, new ByteArraySerializer(), new ByteArraySerializer());
      consumer = new KafkaConsumer<>(consuming, new ByteArrayDeserializer(), new ByteArrayDeserializer());
      if (operation.equals("transaction")) producer.initTransactions();
    }

    /** Completes at least one operation, and returns the ns that each took. */
    List<Long> repeatUntil(long end) throws Exception {
      var waited = new ArrayList<Long>();
      for (long began = System.nanoTime(), now; ; began = now) {
        operate();
        now = System.nanoTime();
        waited.add(now - began);
        if (now >= end) return waited;
      }
    }

    private void operate() throws Exception {
      switch (operation) {
        case "send" -> { for (var sent : produce()) sent.get(); }
        case "commit" -> consumer.commitSync(offsets(count, ++turn));
        case "transaction" -> {
          producer.beginTransaction();
          produce();
          producer.sendOffsetsToTransaction(offsets(1, turn), consumer.groupMetadata());
          producer.commitTransaction();
        }
        default -> throw new IllegalArgumentException("Unknown operation: " + operation);
      }
    }

    private List<Future<?>> produce() {
      var sent = new ArrayList<Future<?>>();
      for (int i = 0; i < count; i++) sent.add(producer.send(new ProducerRecord<>(topic, (int) (turn++ % partitions), null, value)));
      return sent;
    }

    private Map<TopicPartition, OffsetAndMetadata> offsets(int offsetCount, long offset) {
      var offsets = new HashMap<TopicPartition, OffsetAndMetadata>();
      for (int partition = 0; partition < offsetCount; partition++) offsets.put(new TopicPartition(topic, partition), new OffsetAndMetadata(offset));
      return offsets;
    }
  }
}
