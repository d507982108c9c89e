import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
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
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.kstream.Windowed;
import org.apache.kafka.streams.state.BuiltInDslStoreSuppliers;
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

  private boolean isAsWritten;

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

  private ObjectNode run(JsonNode test, String directory) {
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
      Map<String, TestInputTopic<String, String>> inputs = new HashMap<>();
      for (JsonNode record : test.get("records")) {
        var topic = inputs.computeIfAbsent(
            record.get("topic").textValue(),
            name -> driver.createInputTopic(name, new StringSerializer(), new StringSerializer()));
        long timestampMs = record.get("timestampMs").longValue();
        String key = record.get("key").textValue();
        topic.pipeInput(key, record.get("value").textValue(), timestampMs);
      }
      ObjectNode read = answer.putObject("outputs");
      for (String name : outputs) read.set(name, records(driver, name));
      ObjectNode logs = answer.putObject("changelogs");
      for (String name : stores) {
        if (!name.endsWith("-table")) logs.set(name, records(driver, "app-" + name + "-changelog"));
      }
      ObjectNode kept = answer.putObject("stores");
      for (String name : stores) kept.set(name, rows(driver, name));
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
      case "stream" -> made.add(valued(builder.stream(name, Consumed.with(TEXT, TEXT))));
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
          from(operator)
              .selectKey((key, value) -> rekey(value, n))
              .repartition(Repartitioned.with(TEXT, TEXT).withName(name)));
      case "to" -> {
        if (!outputs.contains(name)) outputs.add(name);
        KStream<Object, Object> stream = from(operator);
        if (n > 0) stream = stream.selectKey((key, value) -> rekey(value, n));
        stream.to(name, Produced.with(TEXT, TEXT));
      }
      case "lookup" -> made.add(
          from(operator).join(table(operator), (value, row) -> text(value) + "/" + text(row), Joined.with(TEXT, TEXT, TEXT)));
      case "leftLookup" -> made.add(
          from(operator).leftJoin(table(operator), (value, row) -> text(value) + "/" + text(row), Joined.with(TEXT, TEXT, TEXT)));
      case "count", "reduce", "aggregate" -> fold(operator, name, n);
      case "updates" -> made.add(((KTable<?, ?>) made.get(operator.get("from").intValue())).toStream());
      case "final" -> made.add(finished(operator, name).toStream());
      default -> throw new IllegalArgumentException(operator.toString());
    }
  }

  /** Drops records with a null value where Odradek does so and Kafka Streams does not. */
  private KStream<Object, Object> valued(KStream<Object, Object> stream) {
    return isAsWritten ? stream : stream.filter((key, value) -> value != null);
  }

  private KStream<Object, Object> from(JsonNode operator) {
    return stream(operator.get("from"));
  }

  @SuppressWarnings("unchecked")
  private KStream<Object, Object> stream(JsonNode at) {
    return (KStream<Object, Object>) made.get(at.intValue());
  }

  @SuppressWarnings("unchecked")
  private KTable<Object, Object> table(JsonNode operator) {
    return (KTable<Object, Object>) made.get(operator.get("with").intValue());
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
    KStream<Object, Object> stream = window == null ? from(operator) : valued(from(operator));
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
      var windowed = grouped.windowedBy(
          TimeWindows.ofSizeAndGrace(Duration.ofMillis(window.get("sizeMs").longValue()), grace)
              .advanceBy(Duration.ofMillis(window.get("everyMs").longValue())));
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
  }

  /** Uses a separate store, because a store that emits on window close does not emit updates. */
  private KTable<Object, Object> finished(JsonNode operator, String store) {
    Object table = made.get(operator.get("from").intValue());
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
    return "k" + (sum(value) + n) % 4;
  }

  /** Joins values so that the result shows their order. It sometimes returns null. */
  private static Object join(Object sum, Object value, int n) {
    String joined = text(sum) + text(value);
    if (n % 4 == 0 && joined.length() > 9) return null;
    return joined.length() > 24 ? joined.substring(joined.length() - 12) : joined;
  }
}
