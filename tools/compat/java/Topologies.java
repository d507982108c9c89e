import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.Field;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Base64;
import java.util.HashMap;
import java.util.HashSet;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.function.Consumer;
import java.util.function.Function;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.Serde;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.TestInputTopic;
import org.apache.kafka.streams.TopologyTestDriver;
import org.apache.kafka.streams.kstream.Aggregator;
import org.apache.kafka.streams.kstream.Branched;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.EmitStrategy;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Initializer;
import org.apache.kafka.streams.kstream.JoinWindows;
import org.apache.kafka.streams.kstream.Joined;
import org.apache.kafka.streams.kstream.KGroupedStream;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Merger;
import org.apache.kafka.streams.kstream.Named;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.kstream.Reducer;
import org.apache.kafka.streams.kstream.Repartitioned;
import org.apache.kafka.streams.kstream.SessionWindows;
import org.apache.kafka.streams.kstream.SlidingWindows;
import org.apache.kafka.streams.kstream.StreamJoined;
import org.apache.kafka.streams.kstream.TableJoined;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.kstream.ValueJoiner;
import org.apache.kafka.streams.kstream.Windowed;
import org.apache.kafka.streams.processor.PunctuationType;
import org.apache.kafka.streams.processor.api.ContextualFixedKeyProcessor;
import org.apache.kafka.streams.processor.api.ContextualProcessor;
import org.apache.kafka.streams.processor.api.FixedKeyRecord;
import org.apache.kafka.streams.processor.api.ProcessorContext;
import org.apache.kafka.streams.processor.api.Record;
import org.apache.kafka.streams.processor.internals.ProcessorTopology;
import org.apache.kafka.streams.state.BuiltInDslStoreSuppliers;
import org.apache.kafka.streams.state.KeyValueStore;
import org.apache.kafka.streams.state.Stores;
import org.apache.kafka.streams.state.WindowBytesStoreSupplier;
import org.apache.kafka.streams.state.internals.InMemoryWindowBytesStoreSupplier;
import org.apache.kafka.streams.test.TestRecord;

/**
 * Builds the topologies of `chaos-tests/streams/compared/topology.ts` with the Streams DSL, and
 * runs them on TopologyTestDriver. It reads one test case per line and prints one result per line.
 */
public final class Topologies {
  private static final ObjectMapper JSON = new ObjectMapper();
  private static final Duration RETENTION = Duration.ofDays(1);
  /** Serializes any value as text, in the same format as the TypeScript interpreter. */
  private static final Serde<Object> TEXT =
      Serdes.serdeFrom(
          (topic, value) -> value == null ? null : text(value).getBytes(StandardCharsets.UTF_8),
          (topic, bytes) -> bytes == null ? null : new String(bytes, StandardCharsets.UTF_8));

  private static final ValueJoiner<Object, Object, Object> PAIR =
      (left, right) -> text(left) + "/" + text(right);

  private interface Final {
    KTable<Object, Object> on(EmitStrategy strategy, String store);
  }

  private final StreamsBuilder builder = new StreamsBuilder();
  /** The streams and tables, in the order in which the operators produce them. */
  private final List<Object> made = new ArrayList<>();
  private final Map<Object, Final> finals = new HashMap<>();
  private final Map<Object, KTable<Object, Object>> ended = new HashMap<>();
  private final List<String> stores = new ArrayList<>();
  private final List<String> outputs = new ArrayList<>();

  /** The stores of which only the changelog is compared. */
  private final List<String> subscriptions = new ArrayList<>();
  /** The stores of which only the rows are compared. */
  private final List<String> handlerStores = new ArrayList<>();
  private final Set<Object> foreignKeyJoins = new HashSet<>();
  /** The objects in which the processors of a stream-stream join share their stream time. */
  private final List<Object> timeTrackers = new ArrayList<>();

  private boolean isAsWritten;
  /** The highest timestamp of the input so far. */
  private long inputMs = -1;
  /** The index of the current input record. */
  private int at;
  /** The stream time of each windowed table. */
  private final Map<Object, OperatorTime> times = new HashMap<>();
  /** The stream times of the operators that emit results when their windows close. */
  private final List<OperatorTime> closing = new ArrayList<>();
  /** Whether the results depend on a rule of time that Odradek does not share. */
  private boolean hasOtherTime;

  /** The stream time of one operator, which only its own records advance. */
  private final class OperatorTime {
    long nowMs = -1;
    /** The records of a left or outer join that have no match and have not been emitted yet. */
    final Map<FixedKeyRecord<Object, Object>, Unmatched> unmatched = new IdentityHashMap<>();
    /** The index of the last input record at which the join emitted an unmatched record. */
    int unmatchedAt = -1;

    void advance(long timestampMs) {
      nowMs = Math.max(nowMs, timestampMs);
      check();
    }

    /** In Odradek, all input records advance the time of an operator. */
    void check() {
      hasOtherTime |= nowMs != inputMs;
    }
  }

  /** One input of a join. A record at t matches the other side's records up to t + aheadMs. */
  private record JoinSide(boolean isLeft, long aheadMs, boolean isOuter, List<FixedKeyRecord<Object, Object>> records) {}

  /** A record without a match, whose window is open up to `untilMs`. A late one is emitted on arrival. */
  private record Unmatched(long timestampMs, boolean isLeft, long untilMs, boolean isLate) {
    /** Whether Kafka Streams, which orders by timestamp, emits this record before one that closes earlier. */
    boolean overtakes(Unmatched other) {
      boolean isFirst = timestampMs == other.timestampMs ? !isLeft : timestampMs < other.timestampMs;
      return isFirst && untilMs > other.untilMs && !isLate && !other.isLate;
    }
  }

  private Topologies() {}

  public static void main(String[] arguments) throws Exception {
    PrintStream out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
    System.setOut(System.err);
    String directory = Files.createTempDirectory("odradek-topologies").toString();
    var in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    for (String line = in.readLine(); line != null; line = in.readLine()) {
      ObjectNode answer;
      try {
        answer = new Topologies().run(JSON.readTree(line), directory);
      } catch (Exception error) {
        answer = JSON.createObjectNode().put("error", error + " " + error.getCause());
      }
      out.println(JSON.writeValueAsString(answer));
    }
    Files.deleteIfExists(java.nio.file.Path.of(directory));
  }

  private ObjectNode run(JsonNode test, String directory) throws IllegalAccessException {
    isAsWritten = test.path("asWritten").asBoolean();
    for (JsonNode operator : test.get("operators")) add(operator);
    Properties properties = new Properties();
    properties.put("application.id", "app");
    properties.put("state.dir", directory);
    properties.put("statestore.cache.max.bytes", 0);
    properties.put("topology.optimization", "reuse.ktable.source.topics");
    properties.put(
        "dsl.store.suppliers.class",
        "org.apache.kafka.streams.state.BuiltInDslStoreSuppliers$InMemoryDslStoreSuppliers");
    ObjectNode answer = JSON.createObjectNode();
    try (var driver = new TopologyTestDriver(builder.build(properties), properties, Instant.EPOCH)) {
      findTimeTrackers(driver);
      Map<String, TestInputTopic<String, String>> inputs = new HashMap<>();
      for (JsonNode record : test.get("records")) {
        var topic = inputs.computeIfAbsent(
            record.get("topic").textValue(),
            name -> driver.createInputTopic(name, new StringSerializer(), new StringSerializer()));
        long timestampMs = record.get("timestampMs").longValue();
        String key = record.get("key").textValue();
        inputMs = Math.max(inputMs, timestampMs);
        topic.pipeInput(key, record.get("value").textValue(), timestampMs);
        if (hasOtherTime && !answer.has("otherTimeAt")) answer.put("otherTimeAt", at);
        at++;
      }
      closing.forEach(OperatorTime::check);
      if (hasOtherTime && !answer.has("otherTimeAt")) answer.put("otherTimeAt", at - 1);
      ObjectNode read = answer.putObject("outputs");
      for (String name : outputs) read.set(name, records(driver, name));
      ObjectNode logs = answer.putObject("changelogs");
      for (String name : stores) {
        if (!name.endsWith("-table")) logs.set(name, records(driver, "app-" + name + "-changelog"));
      }
      for (String name : subscriptions) logs.set(name, records(driver, "app-" + name + "-changelog"));
      ObjectNode kept = answer.putObject("stores");
      for (String name : stores) kept.set(name, rows(driver, name));
      for (String name : handlerStores) kept.set(name, rows(driver, name));
    }
    return answer;
  }

  private static ArrayNode records(TopologyTestDriver driver, String topic) {
    ArrayNode found = JSON.createArrayNode();
    var bytes = new ByteArrayDeserializer();
    if (!driver.producedTopicNames().contains(topic)) return found;
    for (TestRecord<byte[], byte[]> one : driver.createOutputTopic(topic, bytes, bytes).readRecordsToList()) {
      found.addArray().add(base64(one.key())).add(base64(one.value())).add(one.timestamp());
    }
    return found;
  }

  private static String base64(byte[] bytes) {
    return bytes == null ? null : Base64.getEncoder().encodeToString(bytes);
  }

  private static ArrayNode rows(TopologyTestDriver driver, String name) {
    ArrayNode found = JSON.createArrayNode();
    var table = driver.getKeyValueStore(name);
    var windows = driver.getWindowStore(name);
    var sessions = driver.getSessionStore(name);
    if (table != null) {
      try (var rows = table.all()) {
        rows.forEachRemaining(row -> found.addArray().add(text(row.key)).add(text(row.value)));
      }
    } else if (windows != null) {
      try (var rows = windows.all()) {
        rows.forEachRemaining(row -> found.addArray().add(text(row.key)).add(text(row.value)));
      }
    } else {
      try (var rows = sessions.fetch(null, null)) {
        rows.forEachRemaining(row -> found.addArray().add(text(row.key)).add(text(row.value)));
      }
    }
    return found;
  }

  private void add(JsonNode operator) {
    String name = operator.path("name").asText();
    int n = operator.path("n").asInt();
    switch (operator.get("kind").textValue()) {
      case "stream" -> made.add(keyed(valued(builder.stream(name, Consumed.with(TEXT, TEXT)))));
      case "keyless" -> made.add(valued(builder.stream(name, Consumed.with(TEXT, TEXT))));
      case "timers" -> remind(valued(from(operator)), name, n);
      case "table" -> {
        stores.add(name + "-table");
        made.add(builder.table(name, Consumed.with(TEXT, TEXT), Materialized.as(name + "-table")));
      }
      case "filter" -> made.add(from(operator).filter((key, value) -> (sum(key) + sum(value) + n) % 3 != 0));
      case "map" -> made.add(from(operator).mapValues((key, value) -> map(value, n)));
      case "flatMap" -> made.add(from(operator).flatMapValues((key, value) -> flatMap(value, n)));
      case "split" -> split(from(operator), n);
      case "merge" -> made.add(from(operator).merge(stream(operator.get("with"))));
      case "keyBy" -> made.add(
          keyed(from(operator).selectKey((key, value) -> rekey(value, n)))
              .repartition(Repartitioned.with(TEXT, TEXT).withName(name)));
      case "to" -> {
        if (!outputs.contains(name)) outputs.add(name);
        KStream<Object, Object> stream = from(operator);
        if (n > 0) stream = stream.selectKey((key, value) -> rekey(value, n));
        stream.to(name, Produced.with(TEXT, TEXT));
      }
      case "lookup" -> made.add(
          from(operator).join(table(operator), PAIR, Joined.with(TEXT, TEXT, TEXT)));
      case "leftLookup" -> made.add(
          from(operator).leftJoin(table(operator), PAIR, Joined.with(TEXT, TEXT, TEXT)));
      case "count", "reduce", "aggregate" -> fold(operator, name, n);
      case "join", "leftJoin", "outerJoin" -> made.add(joinStreams(operator, name));
      case "groupBy" -> made.add(groupBy(tableAt(operator.get("from")), name, n));
      case "joinBy", "leftJoinBy" -> made.add(joinTables(operator, name, n));
      case "updates" -> made.add(updates(tableAt(operator.get("from"))));
      case "final" -> made.add(finished(operator, name).toStream());
      default -> throw new IllegalArgumentException(operator.toString());
    }
  }

  /** Drops records with a null value where Odradek does so and Kafka Streams does not. */
  private KStream<Object, Object> valued(KStream<Object, Object> stream) {
    return isAsWritten ? stream : stream.filter((key, value) -> value != null);
  }

  /** Drops records without a key where Odradek does not pass them on and Kafka Streams does. */
  private KStream<Object, Object> keyed(KStream<Object, Object> stream) {
    return isAsWritten ? stream : stream.filter((key, value) -> key != null);
  }

  private void remind(KStream<Object, Object> stream, String name, int n) {
    outputs.add(name);
    handlerStores.add(name);
    builder.addStateStore(Stores.keyValueStoreBuilder(Stores.inMemoryKeyValueStore(name), TEXT, TEXT));
    builder.addStateStore(Stores.keyValueStoreBuilder(Stores.inMemoryKeyValueStore(name + "-timers"), TEXT, COUNT));
    stream.process(() -> new Reminders(name, n), name, name + "-timers").to(name, Produced.with(TEXT, TEXT));
  }

  /** One timer for each key, built from a store and a stream-time punctuator. */
  private static final class Reminders extends ContextualProcessor<Object, Object, Object, Object> {
    private final String name;
    private final int n;
    private KeyValueStore<Object, Object> state;
    private KeyValueStore<Object, Long> timers;

    Reminders(String name, int n) {
      this.name = name;
      this.n = n;
    }

    @Override
    public void init(ProcessorContext<Object, Object> context) {
      super.init(context);
      state = context.getStateStore(name);
      timers = context.getStateStore(name + "-timers");
      context.schedule(Duration.ofMillis(1), PunctuationType.STREAM_TIME, timeMs -> {
        List<Object> keys = new ArrayList<>();
        try (var all = timers.all()) {
          all.forEachRemaining(timer -> keys.add(timer.key));
        }
        for (Object key : keys) fire(key, timeMs);
      });
    }

    @Override
    public void process(Record<Object, Object> record) {
      Object key = record.key();
      long timestampMs = record.timestamp();
      // A punctuator runs after the record, and only if stream time has advanced.
      fire(key, context().currentStreamTimeMs());
      Object text = join(state.get(key), record.value(), 1);
      Long dueMs = timers.get(key);
      int choice = (sum(record.value()) + n) % 4;
      context().forward(record.withValue(text + "@" + text(dueMs)));
      state.put(key, text);
      if (choice == 0) timers.delete(key);
      else if (choice == 1) timers.put(key, Math.max(0, timestampMs + n - 2));
      else if (choice == 2 || dueMs == null) timers.put(key, timestampMs + 5 * n);
      fire(key, context().currentStreamTimeMs());
    }

    private void fire(Object key, long timeMs) {
      for (Long dueMs = timers.get(key); dueMs != null && dueMs <= timeMs; dueMs = timers.get(key)) {
        String text = text(state.get(key));
        boolean isLast = text.length() % 2 == 0;
        context().forward(new Record<Object, Object>(key, "!" + text, dueMs));
        state.put(key, isLast ? null : text + ".");
        timers.put(key, isLast ? null : dueMs + 1 + n);
      }
    }
  }

  private KStream<Object, Object> from(JsonNode operator) {
    return stream(operator.get("from"));
  }

  @SuppressWarnings("unchecked")
  private KStream<Object, Object> stream(JsonNode at) {
    return (KStream<Object, Object>) made.get(at.intValue());
  }

  private KTable<Object, Object> table(JsonNode operator) {
    return tableAt(operator.get("with"));
  }

  @SuppressWarnings("unchecked")
  private KTable<Object, Object> tableAt(JsonNode at) {
    return (KTable<Object, Object>) made.get(at.intValue());
  }

  /** Drops the tombstones that a foreign-key join emits for rows that do not exist. */
  private KStream<Object, Object> updates(KTable<Object, Object> table) {
    if (isAsWritten || !foreignKeyJoins.contains(table)) return table.toStream();
    Set<Object> present = new HashSet<>();
    return table.toStream().filter((key, value) -> {
      if (value == null) return present.remove(key);
      present.add(key);
      return true;
    });
  }

  @SuppressWarnings({"unchecked", "rawtypes"})
  private KTable<Object, Object> groupBy(KTable<Object, Object> table, String name, int n) {
    stores.add(name);
    var grouped = table.groupBy(
        (key, value) -> KeyValue.pair(foreignKey(value, n), value), Grouped.with(name + "-groups", TEXT, TEXT));
    Materialized kept = Materialized.as(name).withKeySerde((Serde) TEXT);
    if (n % 3 == 0) return grouped.count(kept.withValueSerde(COUNT));
    Reducer<Object> add = (sum, value) -> join(sum, value, n);
    Reducer<Object> subtract = (sum, value) -> join(sum, "-" + text(value), n);
    if (n % 3 == 1) return grouped.reduce(add, subtract, kept.withValueSerde(TEXT));
    Aggregator<Object, Object, Object> adder = (key, value, sum) -> add.apply(sum, value);
    Aggregator<Object, Object, Object> subtractor = (key, value, sum) -> subtract.apply(sum, value);
    return grouped.aggregate((Initializer<Object>) () -> "i", adder, subtractor, kept.withValueSerde(TEXT));
  }

  @SuppressWarnings({"unchecked", "rawtypes"})
  private KTable<Object, Object> joinTables(JsonNode operator, String name, int n) {
    stores.add(name);
    KTable<Object, Object> left = tableAt(operator.get("from"));
    Function<Object, Object> keyOf = value -> foreignKey(value, n);
    Materialized kept = Materialized.as(name).withKeySerde((Serde) TEXT).withValueSerde((Serde) TEXT);
    boolean isLeft = operator.get("kind").textValue().equals("leftJoinBy");
    if (isLeft) subscriptions.add(name + "-subscription-store");
    KTable<Object, Object> joined = isLeft
        ? left.leftJoin(table(operator), keyOf, PAIR, TableJoined.as(name), kept)
        : left.join(table(operator), keyOf, PAIR, TableJoined.as(name), kept);
    foreignKeyJoins.add(joined);
    return joined;
  }

  private KStream<Object, Object> joinStreams(JsonNode operator, String name) {
    String kind = operator.get("kind").textValue();
    JsonNode bounds = operator.get("bounds");
    JoinWindows windows = JoinWindows.ofTimeDifferenceAndGrace(Duration.ofDays(1), duration(bounds, "graceMs"))
        .before(duration(bounds, "beforeMs"))
        .after(duration(bounds, "afterMs"));
    OperatorTime time = new OperatorTime();
    if (!kind.equals("join")) closing.add(time);
    long graceMs = windows.gracePeriodMs();
    var leftSide = new JoinSide(true, windows.afterMs, !kind.equals("join"), new ArrayList<>());
    var rightSide = new JoinSide(false, windows.beforeMs, kind.equals("outerJoin"), new ArrayList<>());
    var left = watchJoin(from(operator), time, leftSide, rightSide, graceMs);
    var right = watchJoin(stream(operator.get("with")), time, rightSide, leftSide, graceMs);
    StreamJoined<Object, Object, Object> kept = StreamJoined.with(TEXT, TEXT, TEXT)
        .withThisStoreSupplier(buffer(name + "-left", windows))
        .withOtherStoreSupplier(buffer(name + "-right", windows));
    return switch (kind) {
      case "join" -> left.join(right, PAIR, windows, kept);
      case "leftJoin" -> left.leftJoin(right, PAIR, windows, kept);
      default -> left.outerJoin(right, PAIR, windows, kept);
    };
  }

  /** Retains records for one more millisecond, without which a match at the bound can be lost. */
  private WindowBytesStoreSupplier buffer(String name, JoinWindows windows) {
    long retentionMs = windows.size() + windows.gracePeriodMs();
    return new InMemoryWindowBytesStoreSupplier(name, retentionMs + (isAsWritten ? 0 : 1), windows.size(), true) {
      @Override
      public long retentionPeriod() {
        return retentionMs;
      }
    };
  }

  /** Observes the input of an operator with windows. */
  private KStream<Object, Object> watch(
      KStream<Object, Object> stream, OperatorTime time, Consumer<FixedKeyRecord<Object, Object>> onRecord) {
    if (isAsWritten) return stream;
    return valued(stream).processValues(() -> new ContextualFixedKeyProcessor<Object, Object, Object>() {
      @Override
      public void process(FixedKeyRecord<Object, Object> record) {
        time.advance(record.timestamp());
        onRecord.accept(record);
        context().forward(record);
      }
    });
  }

  /** Notes a record that may extend a closed session, which is final in Odradek. */
  private KStream<Object, Object> watchWindows(KStream<Object, Object> stream, OperatorTime time, JsonNode window) {
    if (!window.has("gapMs")) return watch(stream, time, record -> {});
    long gapMs = window.get("gapMs").longValue();
    List<FixedKeyRecord<Object, Object>> records = new ArrayList<>();
    return watch(stream, time, record -> {
      long closedMs = time.nowMs - gapMs - window.get("graceMs").longValue();
      for (var other : withKey(records, record.key())) {
        hasOtherTime |= other.timestamp() >= record.timestamp() - gapMs && other.timestamp() < closedMs;
      }
      records.add(record);
    });
  }

  /**
   * Notes a match with a record whose window has closed, a record that Kafka Streams emits as
   * unmatched within the grace period, a match of the record that closes an unmatched one, which
   * Odradek emits first, and unmatched records that Kafka Streams does not emit in the order in
   * which their windows close. It also makes the join look for closed windows at every record,
   * which it otherwise postpones by an estimate.
   */
  private KStream<Object, Object> watchJoin(
      KStream<Object, Object> stream, OperatorTime time, JoinSide own, JoinSide other, long graceMs) {
    return watch(stream, time, record -> {
      long endMs = record.timestamp() + own.aheadMs;
      hasOtherTime |= own.isOuter && endMs < time.nowMs && endMs + graceMs >= time.nowMs;
      var closed = time.unmatched.values().stream().filter(one -> one.untilMs < time.nowMs).toList();
      for (var one : closed) hasOtherTime |= closed.stream().anyMatch(one::overtakes);
      if (time.unmatched.values().removeIf(closed::contains)) time.unmatchedAt = at;
      long untilMs = endMs + graceMs;
      var waiting = new Unmatched(record.timestamp(), own.isLeft, untilMs, untilMs < time.nowMs);
      if (own.isOuter) time.unmatched.put(record, waiting);
      for (var partner : withKey(other.records, record.key())) {
        long otherEndMs = partner.timestamp() + other.aheadMs;
        if (partner.timestamp() > endMs || record.timestamp() > otherEndMs) continue;
        hasOtherTime |= time.unmatchedAt == at || Math.min(endMs, otherEndMs) + graceMs < time.nowMs;
        time.unmatched.remove(record);
        time.unmatched.remove(partner);
      }
      own.records.add(record);
      try {
        for (Object tracker : timeTrackers) field(tracker, "minTime").setLong(tracker, Integer.MIN_VALUE);
      } catch (IllegalAccessException error) {
        throw new IllegalStateException(error);
      }
    });
  }

  private static List<FixedKeyRecord<Object, Object>> withKey(List<FixedKeyRecord<Object, Object>> records, Object key) {
    return records.stream().filter(one -> text(one.key()).equals(text(key))).toList();
  }

  private void findTimeTrackers(TopologyTestDriver driver) throws IllegalAccessException {
    for (var node : ((ProcessorTopology) field(driver, "processorTopology").get(driver)).processors()) {
      Object processor = field(node, "processor").get(node);
      Field tracker = processor == null ? null : field(processor, "sharedTimeTracker");
      if (tracker != null) timeTrackers.add(tracker.get(processor));
    }
  }

  /** Returns a private field of an object, or null if it has none with that name. */
  private static Field field(Object owner, String name) {
    for (Class<?> type = owner.getClass(); type != null; type = type.getSuperclass()) {
      for (Field field : type.getDeclaredFields()) {
        if (field.getName().equals(name) && field.trySetAccessible()) return field;
      }
    }
    return null;
  }

  private static Duration duration(JsonNode node, String name) {
    return Duration.ofMillis(node.get(name).longValue());
  }

  private void split(KStream<Object, Object> stream, int n) {
    String prefix = "split" + made.size() + "-";
    Map<String, KStream<Object, Object>> branches =
        stream
            .split(Named.as(prefix))
            .branch((key, value) -> (sum(value) + n) % 3 == 0, Branched.as("a"))
            .branch((key, value) -> (sum(key) + n) % 2 == 0, Branched.as("b"))
            .defaultBranch(Branched.as("rest"));
    for (String branch : List.of("a", "b", "rest")) made.add(branches.get(prefix + branch));
  }

  @SuppressWarnings({"unchecked", "rawtypes"})
  private void fold(JsonNode operator, String name, int n) {
    stores.add(name);
    String kind = operator.get("kind").textValue();
    JsonNode window = operator.get("window");
    OperatorTime time = new OperatorTime();
    KStream<Object, Object> stream = window == null ? from(operator) : watchWindows(from(operator), time, window);
    KGroupedStream<Object, Object> grouped = stream.groupByKey(Grouped.with(TEXT, TEXT));
    Initializer<Object> init = () -> "i";
    Aggregator<Object, Object, Object> add = (key, value, sum) -> join(sum, value, n);
    Reducer<Object> reduce = (sum, value) -> join(sum, value, n);
    if (window == null) {
      Materialized kept = Materialized.as(name).withKeySerde(TEXT);
      Materialized texts = kept.withValueSerde(TEXT);
      made.add(
          switch (kind) {
            case "count" -> grouped.count(Materialized.as(name).withKeySerde((Serde) TEXT).withValueSerde((Serde) COUNT));
            case "reduce" -> grouped.reduce(reduce, texts);
            default -> grouped.aggregate(init, add, texts);
          });
      return;
    }
    Final make;
    Duration grace = Duration.ofMillis(window.get("graceMs").longValue());
    if (window.get("kind").textValue().equals("session")) {
      Merger<Object, Object> merge = (key, a, b) -> join(a, "|" + text(b), n);
      var windowed = grouped.windowedBy(
          SessionWindows.ofInactivityGapAndGrace(Duration.ofMillis(window.get("gapMs").longValue()), grace));
      make = (strategy, store) -> {
        var emitting = windowed.emitStrategy(strategy);
        Materialized kept = Materialized.as(store).withKeySerde((Serde) TEXT).withRetention(RETENTION);
        // The in-memory store iterates in a different order than the default one.
        if (!store.equals(name)) kept.withStoreType(BuiltInDslStoreSuppliers.ROCKS_DB);
        return switch (kind) {
          case "count" -> (KTable) emitting.count(kept.withValueSerde(COUNT));
          case "reduce" -> (KTable) emitting.reduce(reduce, kept.withValueSerde(TEXT));
          default -> (KTable) emitting.aggregate(init, add, merge, kept.withValueSerde(TEXT));
        };
      };
    } else {
      Duration size = duration(window, "sizeMs");
      var windowed = window.get("kind").textValue().equals("sliding")
          ? grouped.windowedBy(SlidingWindows.ofTimeDifferenceAndGrace(size, grace))
          : grouped.windowedBy(TimeWindows.ofSizeAndGrace(size, grace).advanceBy(duration(window, "everyMs")));
      make = (strategy, store) -> {
        var emitting = windowed.emitStrategy(strategy);
        Materialized kept = Materialized.as(store).withKeySerde((Serde) TEXT).withRetention(RETENTION);
        return switch (kind) {
          case "count" -> (KTable) emitting.count(kept.withValueSerde(COUNT));
          case "reduce" -> (KTable) emitting.reduce(reduce, kept.withValueSerde(TEXT));
          default -> (KTable) emitting.aggregate(init, add, kept.withValueSerde(TEXT));
        };
      };
    }
    KTable<Object, Object> table = make.on(EmitStrategy.onWindowUpdate(), name);
    made.add(table);
    finals.put(table, make);
    times.put(table, time);
  }

  /** Uses a separate store, because a store that emits on window close does not emit updates. */
  private KTable<Object, Object> finished(JsonNode operator, String store) {
    Object table = made.get(operator.get("from").intValue());
    closing.add(times.get(table));
    return ended.computeIfAbsent(table, key -> finals.get(key).on(EmitStrategy.onWindowClose(), store));
  }

  private static final Serde<Long> COUNT =
      Serdes.serdeFrom(
          (topic, value) -> value == null ? null : value.toString().getBytes(StandardCharsets.UTF_8),
          (topic, bytes) -> bytes == null ? null : Long.valueOf(new String(bytes, StandardCharsets.UTF_8)));

  private static String text(Object value) {
    if (value == null) return "";
    if (!(value instanceof Windowed<?> windowed)) return value.toString();
    String key = text(windowed.key());
    return "{\"key\":" + (key.startsWith("{") ? key : "\"" + key + "\"")
        + ",\"startMs\":" + windowed.window().start() + ",\"endMs\":" + windowed.window().end() + "}";
  }

  private static int sum(Object value) {
    return text(value).chars().sum();
  }

  private static Object map(Object value, int n) {
    return n % 4 == 0 && sum(value) % 3 == 0 ? null : text(value) + (char) ('A' + n);
  }

  private static List<Object> flatMap(Object value, int n) {
    List<Object> all = new ArrayList<>();
    for (int i = 0; i < (sum(value) + n) % 3; i++) all.add(text(value) + i);
    return all;
  }

  private static Object rekey(Object value, int n) {
    if (n % 3 == 2 && sum(value) % 5 == 0) return null;
    return "k" + (sum(value) + n) % 4;
  }

  private static Object foreignKey(Object value, int n) {
    return new String[] {"a", "b", "\u00e4", "missing", null}[(sum(value) + n) % 5];
  }

  /** Joins values so that the result shows their order. It sometimes returns null. */
  private static Object join(Object sum, Object value, int n) {
    String joined = text(sum) + text(value);
    if (n % 4 == 0 && joined.length() > 9) return null;
    return joined.length() > 24 ? joined.substring(joined.length() - 12) : joined;
  }
}
