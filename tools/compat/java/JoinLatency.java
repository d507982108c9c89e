import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.atomic.AtomicLongArray;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/**
 * The clients of the `group-join` benchmark. A consumer repeatedly joins a group of ten that uses
 * the consumer protocol, while records arrive on all partitions. Prints one JSON line per join.
 */
public final class JoinLatency {
  private static final String TOPIC = "joined";
  private static final int PARTITIONS = 100;
  private static final int MEMBERS = 10;
  private static final long PRODUCE_EVERY_MS = 50;
  /** The default heartbeat interval. The joins are spread evenly over it. */
  private static final long HEARTBEAT_MS = 5000;
  private static final long LIMIT_MS = 120_000;

  private static final AtomicLongArray LAST_RECORD_MS = new AtomicLongArray(PARTITIONS);
  private static final AtomicLongArray LONGEST_GAP_MS = new AtomicLongArray(PARTITIONS);
  private static final Set<Integer> MOVED = ConcurrentHashMap.newKeySet();

  private JoinLatency() {}

  private static long nowMs() {
    return System.nanoTime() / 1_000_000;
  }

  private static final class Member extends Thread implements ConsumerRebalanceListener {
    final Assignment assigned = new Assignment();
    volatile long subscribedMs;
    volatile long firstRecordMs;
    volatile boolean isStopped;

    @Override
    public void run() {
      Map<String, Object> settings = Map.of("bootstrap.servers", Suite.BOOTSTRAP, "group.id", TOPIC,
          "group.protocol", "consumer", "auto.offset.reset", "earliest");
      try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
        subscribedMs = nowMs();
        consumer.subscribe(List.of(TOPIC), this);
        while (!isStopped) {
          for (TopicPartition partition : consumer.poll(Duration.ofMillis(100)).partitions()) {
            long now = nowMs();
            if (firstRecordMs == 0) firstRecordMs = now;
            long gap = now - LAST_RECORD_MS.getAndSet(partition.partition(), now);
            LONGEST_GAP_MS.accumulateAndGet(partition.partition(), gap, Math::max);
          }
        }
      }
    }

    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
      assigned.addAll(partitions);
    }

    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
      partitions.forEach(partition -> MOVED.add(partition.partition()));
      assigned.removeAll(partitions);
    }
  }

  private static void produce() {
    try (KafkaProducer<byte[], byte[]> producer = ClientChecks.producer()) {
      // An idempotent producer can stall for minutes if its first batch reaches a partition early.
      for (int i = 0; i < PARTITIONS; i++) producer.send(new ProducerRecord<>(TOPIC, i, null, new byte[100])).get();
      for (;;) {
        for (int i = 0; i < PARTITIONS; i++) producer.send(new ProducerRecord<>(TOPIC, i, null, new byte[100]));
        Thread.sleep(PRODUCE_EVERY_MS);
      }
    } catch (InterruptedException | ExecutionException error) {
      throw new IllegalStateException(error);
    }
  }

  public static void main(String[] arguments) throws Exception {
    int joins = Integer.parseInt(arguments[0]);
    Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
    });
    try (Admin admin = Admin.create(Map.of("bootstrap.servers", Suite.BOOTSTRAP))) {
      admin.createTopics(List.of(new NewTopic(TOPIC, PARTITIONS, (short) 1))).all().get();
    }
    new Thread(JoinLatency::produce).start();
    List<Member> members = new ArrayList<>();
    for (int i = 0; i < MEMBERS; i++) members.add(new Member());
    members.forEach(Thread::start);
    for (int join = 0; join < joins; join++) {
      Suite.waitFor(LIMIT_MS, "a stable group",
          () -> members.stream().allMatch(member -> member.assigned.size() == PARTITIONS / MEMBERS));
      Suite.waitFor(LIMIT_MS, "records on every partition",
          () -> IntStream.range(0, PARTITIONS).allMatch(i -> nowMs() - LAST_RECORD_MS.get(i) < 1000));
      Thread.sleep(HEARTBEAT_MS + HEARTBEAT_MS * (2 * join + 1) / (2 * joins));
      measureJoin();
    }
    Runtime.getRuntime().halt(0);
  }

  private static void measureJoin() throws Exception {
    MOVED.clear();
    for (int i = 0; i < PARTITIONS; i++) LONGEST_GAP_MS.set(i, 0);
    Member joiner = new Member();
    joiner.start();
    Suite.waitFor(LIMIT_MS, "the whole assignment",
        () -> joiner.firstRecordMs != 0 && joiner.assigned.size() >= PARTITIONS / (MEMBERS + 1));
    long assignedMs = nowMs();
    long gapMs = 0;
    for (int i = 0; i < PARTITIONS; i++) {
      if (MOVED.contains(i)) continue;
      gapMs = Math.max(gapMs, Math.max(LONGEST_GAP_MS.get(i), assignedMs - LAST_RECORD_MS.get(i)));
    }
    Suite.say(Map.of("recordsMs", joiner.firstRecordMs - joiner.subscribedMs,
        "assignedMs", assignedMs - joiner.subscribedMs, "gapMs", gapMs, "moved", MOVED.size()));
    joiner.isStopped = true;
    joiner.join();
  }
}
