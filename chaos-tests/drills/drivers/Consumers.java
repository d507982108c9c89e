import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** The consumers of the drills, with the Java client. ../consumers.ts describes the commands. */
public class Consumers {
  public static void main(String[] args) {
    var running = new HashMap<String, CountDownLatch>();
    for (var input = new Scanner(System.in); input.hasNext(); ) {
      String mode = input.next(), name = input.next();
      if (mode.equals("stop")) {
        running.remove(name).countDown();
        continue;
      }
      var stopped = new CountDownLatch(1);
      running.put(name, stopped);
      new Thread(() -> consume(args[0], mode.equals("slow"), name, stopped)).start();
    }
  }

  static void consume(String bootstrap, boolean isSlow, String name, CountDownLatch stopped) {
    Map<String, Object> settings = Map.of(
        "bootstrap.servers", bootstrap,
        "group.id", name,
        "auto.offset.reset", "earliest",
        "isolation.level", "read_committed",
        "max.poll.records", 1,
        "max.poll.interval.ms", isSlow ? 6000 : 300_000);
    var text = new StringDeserializer();
    try (var consumer = new KafkaConsumer<>(settings, text, text)) {
      consumer.subscribe(List.of(name));
      while (stopped.getCount() > 0) {
        for (var record : consumer.poll(Duration.ofSeconds(1))) {
          if (!isSlow && !record.value().equals("poison")) continue;
          consumer.seek(new TopicPartition(name, record.partition()), record.offset());
          stopped.await(isSlow ? 12 : 2, TimeUnit.SECONDS);
        }
      }
    } catch (InterruptedException error) {
      throw new IllegalStateException(error);
    }
  }
}
