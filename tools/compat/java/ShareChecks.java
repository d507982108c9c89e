import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.Function;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ListShareGroupOffsetsSpec;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.common.utils.internals.Exit;

/** Share groups (KIP-932) with Kafka's share consumer, admin client and tools. */
public final class ShareChecks {
  private static final String TOOLS = "org.apache.kafka.tools.";
  private static final String SHARE_GROUPS = TOOLS + "consumer.group.ShareGroupCommand";
  private static final Map<String, Object> EXPLICIT = Map.of("share.acknowledgement.mode", "explicit");
  private static final long LIMIT_MS = 60_000;

  private final Admin admin = Admin.create(Map.of("bootstrap.servers", Suite.BOOTSTRAP));

  public static void main(String[] arguments) throws Exception {
    Exit.setExitProcedure((code, message) -> {
      throw ToolChecks.exit(code, message);
    });
    Exit.setShutdownHookAdder((name, hook) -> ToolChecks.HOOKS.add(hook));
    ShareChecks checks = new ShareChecks();
    Suite.check("two members share the records of a topic", checks::twoMembers);
    Suite.check("release, reject and the delivery limit", checks::deliveryLimit);
    Suite.check("lock renewal with a strict record limit", checks::renewal);
    Suite.check("read_committed", checks::readCommitted);
    Suite.check("dead-letter topic", checks::deadLetters);
    Suite.check("kafka-console-share-consumer, kafka-share-groups", checks::tools);
    Runtime.getRuntime().halt(0);
  }

  /** Creates a topic, and configures a group of the same name to start at its first record. */
  private String queue(String suffix, int partitions, String... settings) throws Exception {
    String name = Suite.PREFIX + "-" + suffix;
    admin.createTopics(List.of(new NewTopic(name, partitions, Suite.REPLICAS))).all().get();
    List<AlterConfigOp> changes = new ArrayList<>();
    changes.add(set("share.auto.offset.reset", "earliest"));
    for (int i = 0; i < settings.length; i += 2) changes.add(set(settings[i], settings[i + 1]));
    ConfigResource group = new ConfigResource(ConfigResource.Type.GROUP, name);
    admin.incrementalAlterConfigs(Map.of(group, changes)).all().get();
    return name;
  }

  private static AlterConfigOp set(String name, String value) {
    return new AlterConfigOp(new ConfigEntry(name, value), AlterConfigOp.OpType.SET);
  }

  private static KafkaProducer<String, String> producer(Map<String, Object> extra) {
    Map<String, Object> settings = new HashMap<>(extra);
    settings.put("bootstrap.servers", Suite.BOOTSTRAP);
    return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
  }

  private static void produce(String topic, int count) {
    try (var producer = producer(Map.of("compression.type", "lz4"))) {
      for (int i = 0; i < count; i++) producer.send(new ProducerRecord<>(topic, "k" + i, "v" + i));
    }
  }

  private static KafkaShareConsumer<String, String> member(String group, String topic, Map<String, Object> extra) {
    Map<String, Object> settings = new HashMap<>(extra);
    settings.put("bootstrap.servers", Suite.BOOTSTRAP);
    settings.put("group.id", group);
    var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    consumer.subscribe(List.of(topic));
    return consumer;
  }

  /** Acknowledges records as `decide` says, until `count` have been delivered. */
  private static List<ConsumerRecord<String, String>> consume(KafkaShareConsumer<String, String> consumer,
      int count, Function<ConsumerRecord<String, String>, AcknowledgeType> decide) throws Exception {
    List<ConsumerRecord<String, String>> seen = new ArrayList<>();
    Suite.waitFor(LIMIT_MS, count + " deliveries", () -> {
      for (var record : consumer.poll(Duration.ofMillis(100))) {
        seen.add(record);
        consumer.acknowledge(record, decide.apply(record));
      }
      for (var error : consumer.commitSync().values()) Suite.expectEqual(error, Optional.empty(), "commit");
      return seen.size() >= count;
    });
    return seen;
  }

  private static List<String> deliveries(List<ConsumerRecord<String, String>> records) {
    return records.stream().map(one -> one.value() + "#" + one.deliveryCount().get()).sorted().toList();
  }

  private void awaitNoLag(String group) throws Exception {
    Suite.waitFor(LIMIT_MS, "no lag", () -> {
      var offsets = admin.listShareGroupOffsets(Map.of(group, new ListShareGroupOffsetsSpec()))
          .partitionsToOffsetInfo(group).get().values();
      return !offsets.isEmpty() && offsets.stream().allMatch(one -> one != null && one.lag().orElse(-1L) == 0);
    });
  }

  private void twoMembers() throws Exception {
    String name = queue("shared", 3);
    produce(name, 5000);
    Set<String> values = new TreeSet<>();
    try (var one = member(name, name, Map.of()); var other = member(name, name, Map.of())) {
      Suite.waitFor(LIMIT_MS, "5000 records", () -> {
        for (var consumer : List.of(one, other)) {
          for (var record : consumer.poll(Duration.ofMillis(100))) {
            Suite.expect(values.add(record.value()), record.value() + " was delivered twice");
          }
          consumer.commitSync();
        }
        return values.size() == 5000;
      });
      var described = admin.describeShareGroups(List.of(name)).all().get().get(name);
      Suite.expectEqual(described.members().size(), 2, "members");
      Suite.expectError(() -> admin.deleteShareGroups(List.of(name)).all().get(), "GroupNotEmptyException");
    }
    awaitNoLag(name);
  }

  private void deliveryLimit() throws Exception {
    String name = queue("limit", 1, "share.delivery.count.limit", "3");
    produce(name, 3);
    var types = List.of(AcknowledgeType.ACCEPT, AcknowledgeType.RELEASE, AcknowledgeType.REJECT);
    try (var consumer = member(name, name, EXPLICIT)) {
      var seen = consume(consumer, 5, record -> types.get((int) record.offset()));
      Suite.expectEqual(deliveries(seen), List.of("v0#1", "v1#1", "v1#2", "v1#3", "v2#1"), "deliveries");
    }
    awaitNoLag(name);
  }

  private void renewal() throws Exception {
    String name = queue("renewal", 1);
    produce(name, 2);
    Map<String, Object> settings = new HashMap<>(EXPLICIT);
    settings.putAll(Map.of("share.acquire.mode", "record_limit", "max.poll.records", 1));
    try (var consumer = member(name, name, settings)) {
      Suite.expectEqual(deliveries(consume(consumer, 1, record -> AcknowledgeType.RENEW)), List.of("v0#1"), "first");
      Suite.expectEqual(consumer.acquisitionLockTimeoutMs(), Optional.of(30_000), "lock duration");
      var rest = consume(consumer, 2, record -> AcknowledgeType.ACCEPT);
      Suite.expectEqual(deliveries(rest), List.of("v0#1", "v1#1"), "after the renewal");
    }
    awaitNoLag(name);
  }

  private void readCommitted() throws Exception {
    String name = queue("committed", 1, "share.isolation.level", "read_committed");
    try (var producer = producer(Map.of("transactional.id", name))) {
      producer.initTransactions();
      for (int i = 0; i < 4; i++) {
        producer.beginTransaction();
        producer.send(new ProducerRecord<>(name, "v" + i)).get();
        if (i % 2 == 0) producer.commitTransaction();
        else producer.abortTransaction();
      }
    }
    try (var consumer = member(name, name, EXPLICIT)) {
      var seen = consume(consumer, 2, record -> AcknowledgeType.ACCEPT);
      Suite.expectEqual(deliveries(seen), List.of("v0#1", "v2#1"), "deliveries");
      Suite.expect(consumer.poll(Duration.ofMillis(500)).isEmpty(), "an aborted record was delivered");
    }
    awaitNoLag(name);
  }

  private void deadLetters() throws Exception {
    // Kafka has dead-letter topics from version 4.4 on.
    var feature = admin.describeFeatures().featureMetadata().get().finalizedFeatures().get("share.version");
    if (feature.maxVersionLevel() < 2) return;
    String target = "dlq." + Suite.PREFIX;
    admin.createTopics(List.of(new NewTopic(target, 1, Suite.REPLICAS)
        .configs(Map.of("errors.deadletterqueue.group.enable", "true")))).all().get();
    String name = queue("failing", 1, "errors.deadletterqueue.topic.name", target,
        "errors.deadletterqueue.copy.record.enable", "true");
    produce(name, 1);
    try (var consumer = member(name, name, EXPLICIT)) {
      consume(consumer, 1, record -> AcknowledgeType.REJECT);
    }
    awaitNoLag(name);
    Suite.expectContains(ToolChecks.tool(TOOLS + "consumer.ConsoleConsumer", "--topic", target, "--partition", "0",
        "--offset", "0", "--max-messages", "1", "--formatter-property", "print.headers=true"),
        "__dlq.errors.topic:" + name, "__dlq.errors.offset:0", "__dlq.errors.delivery.count:1", "v0");
  }

  private void tools() throws Exception {
    String name = queue("tools", 1);
    produce(name, 3);
    String[] consume = {"--topic", name, "--group", name, "--max-messages", "3"};
    Suite.expectContains(ToolChecks.tool(TOOLS + "consumer.ConsoleShareConsumer", consume), "v0", "v2");
    awaitNoLag(name);
    Suite.expectContains(ToolChecks.tool(SHARE_GROUPS, "--list", "--state"), name, "Empty");
    Suite.expectContains(ToolChecks.tool(TOOLS + "GroupsCommand", "--list", "--share"), name);
    Suite.expectContains(ToolChecks.tool(SHARE_GROUPS, "--describe", "--group", name, "--state"), "Empty");
    Suite.expect(describe(name).matches("(?s).*" + name + " +0 +3 +0\\s*"), describe(name));
    ToolChecks.tool(SHARE_GROUPS, "--reset-offsets", "--group", name, "--topic", name, "--to-earliest", "--execute");
    Suite.expect(describe(name).matches("(?s).*" + name + " +0 +0 +3\\s*"), describe(name));
    Suite.expectContains(ToolChecks.tool(TOOLS + "consumer.ConsoleShareConsumer", consume), "v0", "v2");
    ToolChecks.tool(SHARE_GROUPS, "--delete-offsets", "--group", name, "--topic", name);
    Suite.expectContains(describe(name), "has no offset information");
    Suite.expectContains(ToolChecks.tool(SHARE_GROUPS, "--delete", "--group", name), "was successful");
    Suite.expect(!ToolChecks.tool(SHARE_GROUPS, "--list").contains(name), "the group is still listed");
  }

  private static String describe(String group) throws Exception {
    return ToolChecks.tool(SHARE_GROUPS, "--describe", "--group", group);
  }
}
