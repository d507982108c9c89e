import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.SplittableRandom;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ScramCredentialInfo;
import org.apache.kafka.clients.admin.ScramMechanism;
import org.apache.kafka.clients.admin.UserScramCredentialUpsertion;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** The load of go/delivery.go, with the same input and output, over TLS and SCRAM. */
public final class DeliveryLoad {
  private static final ObjectMapper JSON = new ObjectMapper();
  private static final Latencies ACKNOWLEDGED = new Latencies();
  private static final Latencies DELIVERED = new Latencies();
  /** A step ends early once the producers are this far behind their schedule. */
  private static final long LATE_NANOS_MAX = 2_000_000_000L;

  private DeliveryLoad() {}

  /** Arguments: the job, a plaintext address, a SASL_SSL address, and the CA's certificate file. */
  public static void main(String[] arguments) throws Exception {
    Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
    JsonNode job = JSON.readTree(arguments[0]);
    String topic = job.get("topic").asText();
    int groups = job.get("groups").asInt();
    createUser(arguments[1]);
    Map<String, Object> common = Map.of(
        "bootstrap.servers", arguments[2],
        "security.protocol", "SASL_SSL",
        "ssl.truststore.type", "PEM",
        "ssl.truststore.location", arguments[3],
        "sasl.mechanism", "SCRAM-SHA-512",
        "sasl.jaas.config",
        "org.apache.kafka.common.security.scram.ScramLoginModule required username=\"load\" password=\"load\";",
        "auto.offset.reset", "earliest",
        "linger.ms", job.get("lingerMs").asInt());
    for (int i = 0; i < groups * job.get("members").asInt(); i++) {
      var settings = new HashMap<>(common);
      settings.put("group.id", topic + "-" + i % groups);
      new Thread(() -> consume(settings, topic)).start();
    }
    var producers = new ArrayList<KafkaProducer<byte[], byte[]>>();
    while (producers.size() < job.get("producers").asInt()) {
      producers.add(new KafkaProducer<>(common, new ByteArraySerializer(), new ByteArraySerializer()));
    }
    BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
    for (String line = input.readLine(); line != null; line = input.readLine()) {
      JsonNode step = JSON.readTree(line);
      int sent = produce(producers, topic, step.get("rate").asDouble(), step.get("seconds").asDouble());
      double[] delivered = DELIVERED.take(sent * groups);
      System.out.println(JSON.writeValueAsString(Map.of(
          "records", sent, "p50Ms", delivered[0], "p99Ms", delivered[1], "producerP99Ms", ACKNOWLEDGED.take(sent)[1])));
    }
    System.exit(0);
  }

  private static void createUser(String address) throws Exception {
    try (Admin admin = Admin.create(Map.<String, Object>of("bootstrap.servers", address))) {
      var info = new ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 4096);
      admin.alterUserScramCredentials(List.of(new UserScramCredentialUpsertion("load", info, "load"))).all().get();
    }
    // The other brokers learn of the user a moment later.
    Thread.sleep(2000);
  }

  private static int produce(List<KafkaProducer<byte[], byte[]>> producers, String topic, double rate, double seconds) {
    var random = new SplittableRandom();
    long begin = System.nanoTime();
    int sent = 0;
    for (; sent < (int) (rate * seconds); sent++) {
      long due = begin + (long) (sent / rate * 1e9);
      while (due > System.nanoTime()) LockSupport.parkNanos(1_000_000);
      if (System.nanoTime() - due > LATE_NANOS_MAX) break;
      byte[] value = new byte[1000];
      random.nextBytes(value);
      ByteBuffer.wrap(value).putLong(due);
      var record = new ProducerRecord<>(topic, ("user-" + random.nextInt(100_000)).getBytes(), value);
      producers.get(sent % producers.size()).send(record, (metadata, error) -> {
        if (error != null) fail(error);
        ACKNOWLEDGED.add(due);
      });
    }
    return sent;
  }

  private static void consume(Map<String, Object> settings, String topic) {
    var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
    consumer.subscribe(List.of(topic));
    while (true) {
      for (var record : consumer.poll(Duration.ofSeconds(1))) {
        // Shorter records tested whether the new topic accepts writes.
        if (record.value().length >= 8) DELIVERED.add(ByteBuffer.wrap(record.value()).getLong());
      }
    }
  }

  private static void fail(Throwable error) {
    error.printStackTrace();
    Runtime.getRuntime().halt(1);
  }

  /** The latencies of one step, in milliseconds. */
  private static final class Latencies {
    private float[] values = new float[1024];
    private int size;

    synchronized void add(long dueNanos) {
      if (size == values.length) values = Arrays.copyOf(values, 2 * size);
      values[size++] = (System.nanoTime() - dueNanos) / 1e6f;
    }

    /** Waits for `count` values, removes them, and returns their median and 99th percentile. */
    synchronized double[] take(int count) throws InterruptedException {
      for (int waits = 0; size < count; waits++) {
        if (waits == 12_000) throw new IllegalStateException("not all records have arrived");
        wait(10);
      }
      Arrays.sort(values, 0, size);
      double[] percentiles = {values[size / 2], values[(int) (size * 0.99)]};
      size = 0;
      return percentiles;
    }
  }
}
