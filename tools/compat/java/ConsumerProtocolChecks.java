import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.BiConsumer;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ConsumerGroupDescription;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.RemoveMembersFromConsumerGroupOptions;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.GroupType;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/** Checks for the Java consumer with `group.protocol=consumer` (KIP-848). */
final class ConsumerProtocolChecks {
  private static final String GROUPS = "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand";
  private static final long LIMIT_MS = 40_000;

  private final Admin admin = Admin.create(Map.of("bootstrap.servers", Suite.BOOTSTRAP));
  private final Map<TopicPartition, Member> owners = new ConcurrentHashMap<>();
  private final List<Member> members = new ArrayList<>();
  private volatile Throwable failure;

  void run() throws Exception {
    check("commits, also in a transaction", this::commits);
    check("an unknown assignor and an invalid pattern", this::badInput);
    if (Suite.IS_FAST) return;
    check("members join and leave, and partitions are added", this::rebalances);
    check("a pattern follows new topics", this::pattern);
    check("a static member is replaced", this::staticMember);
    for (String assignor : List.of("RangeAssignor", "CooperativeStickyAssignor")) {
      check("a live group (" + assignor + ") is converted and back", () -> conversion(assignor));
    }
  }

  private void check(String name, Suite.Check run) throws Exception {
    Suite.check("consumer protocol: " + name, () -> {
      failure = null;
      try {
        run.run();
      } finally {
        for (Member member : List.copyOf(members)) member.stop();
      }
      if (failure != null) throw new AssertionError(failure);
    });
  }

  private static KafkaConsumer<byte[], byte[]> consumer(String group, String... options) {
    Properties properties = new Properties();
    properties.put("bootstrap.servers", Suite.BOOTSTRAP);
    properties.put("group.id", group);
    properties.put("group.protocol", "consumer");
    properties.put("auto.offset.reset", "earliest");
    properties.put("enable.auto.commit", "false");
    for (int i = 0; i < options.length; i += 2) properties.put(options[i], options[i + 1]);
    return new KafkaConsumer<>(properties, new ByteArrayDeserializer(), new ByteArrayDeserializer());
  }

  /** Polls in its own thread, and fails the check if it is assigned another member's partition. */
  private final class Member implements ConsumerRebalanceListener {
    final Assignment assigned = new Assignment();
    volatile int revoked;
    private volatile boolean isStopped;
    private final Thread thread;

    Member(String topic, String... options) {
      this(topic, (consumer, listener) -> consumer.subscribe(List.of(topic), listener), options);
    }

    Member(String group, BiConsumer<KafkaConsumer<byte[], byte[]>, Member> subscribe, String... options) {
      thread = new Thread(() -> {
        try (KafkaConsumer<byte[], byte[]> consumer = consumer(group, options)) {
          subscribe.accept(consumer, this);
          while (!isStopped) consumer.poll(Duration.ofMillis(100));
        } catch (RuntimeException error) {
          failure = error;
        }
      });
      members.add(this);
      thread.start();
    }

    void stop() throws Exception {
      isStopped = true;
      thread.join();
      members.remove(this);
      owners.values().removeIf(owner -> owner == this);
    }

    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
      for (TopicPartition partition : partitions) {
        if (owners.put(partition, this) != null) failure = new AssertionError(partition + " has two owners");
      }
      assigned.addAll(partitions);
    }

    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
      for (TopicPartition partition : partitions) owners.remove(partition, this);
      assigned.removeAll(partitions);
      revoked += partitions.size();
    }

    @Override
    public void onPartitionsLost(Collection<TopicPartition> partitions) {
      // A classic consumer also reports a loss if it is closed during a rebalance.
      if (isStopped) onPartitionsRevoked(partitions);
      else failure = new AssertionError("a member was fenced and lost " + partitions);
    }
  }

  private String create(String name, int partitions) throws Exception {
    String topic = Suite.PREFIX + "-848-" + name;
    admin.createTopics(List.of(new NewTopic(topic, partitions, Suite.REPLICAS))).all().get();
    return topic;
  }

  private void eachHas(int count) throws Exception {
    Suite.waitFor(LIMIT_MS, members.size() + " members have " + count + " partitions each", () -> {
      if (failure != null) throw new AssertionError(failure);
      return members.stream().allMatch(member -> member.assigned.size() == count);
    });
  }

  private ConsumerGroupDescription describe(String group) throws Exception {
    return admin.describeConsumerGroups(List.of(group)).all().get().get(group);
  }

  private void commits() throws Exception {
    String topic = create("commits", 1);
    TopicPartition partition = new TopicPartition(topic, 0);
    try (KafkaProducer<byte[], byte[]> producer = ClientChecks.producer()) {
      for (int i = 0; i < 5; i++) producer.send(new ProducerRecord<>(topic, Suite.bytes("r" + i))).get();
    }
    try (KafkaConsumer<byte[], byte[]> consumer = consumer(topic)) {
      consumer.subscribe(List.of(topic));
      Suite.waitFor(LIMIT_MS, "records", () -> !consumer.poll(Duration.ofMillis(100)).isEmpty());
      consumer.commitSync(Map.of(partition, new OffsetAndMetadata(2)));
      Suite.expectEqual(consumer.committed(Set.of(partition)).get(partition).offset(), 2L, "offset");
      if (Suite.HAS_TRANSACTIONS) {
        try (KafkaProducer<byte[], byte[]> producer = ClientChecks.producer("transactional.id", topic)) {
          producer.initTransactions();
          producer.beginTransaction();
          producer.sendOffsetsToTransaction(Map.of(partition, new OffsetAndMetadata(4)), consumer.groupMetadata());
          producer.commitTransaction();
        }
        Suite.expectEqual(consumer.committed(Set.of(partition)).get(partition).offset(), 4L, "offset");
      }
      Suite.expectContains(ToolChecks.tool(GROUPS, "--describe", "--group", topic, "--state", "--verbose"),
          "uniform", "Stable");
      Suite.expectContains(ToolChecks.tool(GROUPS, "--describe", "--group", topic, "--members", "--verbose"),
          topic + ":0");
      Suite.expectContains(ToolChecks.tool(GROUPS, "--list", "--type", "consumer"), topic);
      Suite.expectError(() -> admin.deleteConsumerGroups(List.of(topic)).all().get(), "GroupNotEmptyException");
    }
    ToolChecks.tool(GROUPS, "--reset-offsets", "--group", topic, "--topic", topic, "--to-offset", "1", "--execute");
    Suite.expectEqual(admin.listConsumerGroupOffsets(topic).partitionsToOffsetAndMetadata().get()
        .get(partition).offset(), 1L, "offset after the reset");
    admin.deleteConsumerGroups(List.of(topic)).all().get();
  }

  private void badInput() throws Exception {
    String topic = create("bad", 1);
    try (KafkaConsumer<byte[], byte[]> consumer = consumer(topic, "group.remote.assignor", "nope")) {
      consumer.subscribe(List.of(topic));
      Suite.expectError(() -> pollUntilError(consumer), "UnsupportedAssignorException");
    }
    try (KafkaConsumer<byte[], byte[]> consumer = consumer(topic)) {
      consumer.subscribe(new SubscriptionPattern("(unclosed"));
      Suite.expectError(() -> pollUntilError(consumer), "InvalidRegularExpression");
    }
  }

  private static void pollUntilError(KafkaConsumer<byte[], byte[]> consumer) throws Exception {
    Suite.waitFor(LIMIT_MS, "an error", () -> !consumer.poll(Duration.ofMillis(100)).isEmpty());
  }

  private void rebalances() throws Exception {
    String topic = create("rebalances", 12);
    Member first = new Member(topic);
    eachHas(12);
    new Member(topic);
    Member third = new Member(topic);
    eachHas(4);
    Suite.expectEqual(first.revoked, 8, "partitions that the first member revoked");
    third.stop();
    eachHas(6);
    admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(16))).all().get();
    eachHas(8);
    Suite.expectEqual(first.revoked, 8, "partitions that the first member revoked");
  }

  private void pattern() throws Exception {
    String topic = create("pattern-a", 2);
    SubscriptionPattern pattern = new SubscriptionPattern(Suite.PREFIX + "-848-pattern-.*");
    new Member(topic, (consumer, listener) -> consumer.subscribe(pattern, listener));
    eachHas(2);
    create("pattern-b", 3);
    eachHas(5);
  }

  private void staticMember() throws Exception {
    String topic = create("static", 4);
    Member one = new Member(topic, "group.instance.id", "one", "group.remote.assignor", "range");
    Member two = new Member(topic, "group.instance.id", "two", "group.remote.assignor", "range");
    eachHas(2);
    Set<TopicPartition> before = two.assigned.snapshot();
    int epoch = describe(topic).groupEpoch().get();
    try (KafkaConsumer<byte[], byte[]> twin = consumer(topic, "group.instance.id", "two")) {
      twin.subscribe(List.of(topic));
      Suite.expectError(() -> pollUntilError(twin), "UnreleasedInstanceIdException");
    }
    two.stop();
    two = new Member(topic, "group.instance.id", "two", "group.remote.assignor", "range");
    eachHas(2);
    Suite.expectEqual(two.assigned.snapshot(), before, "partitions of the replacement");
    Suite.expectEqual(describe(topic).groupEpoch().get(), epoch, "group epoch");
    Suite.expectEqual(describe(topic).partitionAssignor(), "range", "assignor");
    one.stop();
    two.stop();
    admin.removeMembersFromConsumerGroup(topic, new RemoveMembersFromConsumerGroupOptions()).all().get();
    Suite.expectEqual(describe(topic).members().size(), 0, "members");
  }

  private void conversion(String assignor) throws Exception {
    String topic = create("conversion-" + assignor, 12);
    String[] classic = {"group.protocol", "classic", "heartbeat.interval.ms", "300",
        "partition.assignment.strategy", "org.apache.kafka.clients.consumer." + assignor};
    new Member(topic, classic);
    new Member(topic, classic);
    eachHas(6);
    Member modern = new Member(topic);
    eachHas(4);
    Suite.expectEqual(describe(topic).type(), GroupType.CONSUMER, "type");
    new Member(topic, classic);
    eachHas(3);
    modern.stop();
    eachHas(4);
    Suite.waitFor(LIMIT_MS, "a classic group", () -> describe(topic).type() == GroupType.CLASSIC);
  }
}
