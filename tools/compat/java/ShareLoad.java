import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * The load of tools/bench/cluster/share-groups.ts: share consumers with default settings. The input line
 * "fill N" produces N records, and "drain" consumes them. Each is answered with one line, which for
 * "drain" comes once the broker has confirmed the acknowledgement of every record.
 */
public final class ShareLoad {
  private static final AtomicLong ACKNOWLEDGED = new AtomicLong();
  private static volatile boolean isDraining;

  private ShareLoad() {}

  /** Arguments: bootstrap servers, topic, partitions, consumers, bytes per value. */
  public static void main(String[] arguments) throws Exception {
    String topic = arguments[1];
    int partitions = Integer.parseInt(arguments[2]);
    Map<String, Object> common = Map.of("bootstrap.servers", arguments[0]);
    try (Admin admin = Admin.create(common)) {
      var reset = new AlterConfigOp(new ConfigEntry("share.auto.offset.reset", "earliest"), AlterConfigOp.OpType.SET);
      var group = new ConfigResource(ConfigResource.Type.GROUP, topic);
      admin.incrementalAlterConfigs(Map.of(group, List.of(reset))).all().get();
    }
    for (int i = 0; i < Integer.parseInt(arguments[3]); i++) new Thread(() -> consume(arguments[0], topic)).start();
    var producer = new KafkaProducer<>(common, new ByteArraySerializer(), new ByteArraySerializer());
    byte[] value = new byte[Integer.parseInt(arguments[4])];
    BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
    long produced = 0;
    for (String line = input.readLine(); line != null; line = input.readLine()) {
      if (line.startsWith("fill ")) {
        long end = produced + Long.parseLong(line.substring(5));
        while (produced < end) producer.send(new ProducerRecord<>(topic, (int) (produced++ % partitions), null, value));
        producer.flush();
      } else {
        isDraining = true;
        while (ACKNOWLEDGED.get() < produced) Thread.sleep(2);
        isDraining = false;
      }
      System.out.println("done");
    }
    Runtime.getRuntime().halt(0);
  }

  private static void consume(String bootstrap, String topic) {
    Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "group.id", topic);
    try (var consumer = new KafkaShareConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
      consumer.setAcknowledgementCommitCallback((offsets, error) -> {
        if (error == null) offsets.values().forEach(some -> ACKNOWLEDGED.addAndGet(some.size()));
      });
      consumer.subscribe(List.of(topic));
      for (;;) {
        if (isDraining) consumer.poll(Duration.ofMillis(20));
        else Thread.sleep(2);
      }
    } catch (Exception error) {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
    }
  }
}
