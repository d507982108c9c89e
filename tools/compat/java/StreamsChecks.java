import java.io.File;
import java.nio.file.Files;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.TreeMap;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;

/**
 * Runs an at-least-once Kafka Streams word count. It creates a repartition topic, whose records it
 * deletes, and a changelog topic, from which a new instance restores its state.
 */
public final class StreamsChecks {
  private static final String LINES = Suite.PREFIX + "-lines";
  private static final String COUNTS = Suite.PREFIX + "-counts";
  private static final long LIMIT_MS = 60_000;

  private StreamsChecks() {}

  public static void main(String[] arguments) throws Exception {
    try (Admin admin = Admin.create(Map.of("bootstrap.servers", Suite.BOOTSTRAP))) {
      NewTopic lines = new NewTopic(LINES, 4, Suite.REPLICAS);
      admin.createTopics(List.of(lines, new NewTopic(COUNTS, 1, Suite.REPLICAS))).all().get();
    }
    try (KafkaStreams one = start()) {
      Suite.check("streams: a word count", () -> countTo(20));
      Suite.check("streams: a second instance takes over some tasks", () -> {
        try (KafkaStreams two = start()) {
          Suite.waitFor(LIMIT_MS, "both have tasks", () -> hasTasks(one) && hasTasks(two));
          countTo(40);
        }
      });
    }
    Suite.check("streams: a new instance restores the state", () -> {
      try (KafkaStreams three = start()) {
        countTo(60);
      }
    });
    System.out.flush();
    Runtime.getRuntime().halt(0);
  }

  private static boolean hasTasks(KafkaStreams streams) {
    return streams.state() == KafkaStreams.State.RUNNING
        && streams.metadataForLocalThreads().stream().anyMatch(one -> !one.activeTasks().isEmpty());
  }

  private static KafkaStreams start() throws Exception {
    StreamsBuilder builder = new StreamsBuilder();
    builder.stream(LINES, Consumed.with(Serdes.String(), Serdes.String()))
        .flatMapValues(line -> Arrays.asList(line.split(" ")))
        .groupBy((key, word) -> word, Grouped.with(Serdes.String(), Serdes.String()))
        .count(Materialized.as("counts"))
        .toStream()
        .to(COUNTS, Produced.with(Serdes.String(), Serdes.Long()));
    File state = Files.createTempDirectory("interop-streams").toFile();
    state.deleteOnExit();
    Properties properties = new Properties();
    properties.put("bootstrap.servers", Suite.BOOTSTRAP);
    properties.put("application.id", Suite.PREFIX + "-words");
    properties.put("state.dir", state.getPath());
    properties.put("replication.factor", (int) Suite.REPLICAS);
    properties.put("commit.interval.ms", 200);
    properties.put("session.timeout.ms", 6000);
    properties.put("heartbeat.interval.ms", 500);
    KafkaStreams streams = new KafkaStreams(builder.build(), properties);
    streams.start();
    return streams;
  }

  /** Sends 20 lines more and waits until each word has been counted `count` times. */
  private static void countTo(long count) throws Exception {
    Map<String, Object> servers = Map.of("bootstrap.servers", Suite.BOOTSTRAP);
    StringSerializer strings = new StringSerializer();
    try (KafkaProducer<String, String> producer = new KafkaProducer<>(servers, strings, strings)) {
      for (int i = 0; i < 20; i++) producer.send(new ProducerRecord<>(LINES, "" + i, "pear fig"));
    }
    Map<String, Long> counts = new TreeMap<>();
    TopicPartition partition = new TopicPartition(COUNTS, 0);
    var numbers = Serdes.Long().deserializer();
    try (var consumer = new KafkaConsumer<>(servers, new StringDeserializer(), numbers)) {
      consumer.assign(List.of(partition));
      consumer.seekToBeginning(List.of(partition));
      Map<String, Long> wanted = Map.of("fig", count, "pear", count);
      Suite.waitFor(LIMIT_MS, "the counts " + wanted, () -> {
        for (ConsumerRecord<String, Long> record : consumer.poll(Duration.ofMillis(100))) {
          counts.put(record.key(), record.value());
        }
        return counts.equals(wanted);
      });
    }
  }
}
