import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/**
 * Copies `events` to `results` as Flink does: it never joins its group, takes a new transactional ID
 * for each checkpoint, and commits the transaction and then the offsets every five minutes.
 */
public class Checkpoints {
  public static void main(String[] args) {
    var consumer = new KafkaConsumer<>(
        Map.<String, Object>of("bootstrap.servers", args[0], "group.id", "checkpoints", "enable.auto.commit", false),
        new StringDeserializer(), new StringDeserializer());
    consumer.assign(List.of(new TopicPartition("events", 0)));
    for (int checkpoint = 0; ; checkpoint++) {
      long endMs = System.currentTimeMillis() + (checkpoint == 0 ? 15_000 : 300_000);
      Map<String, Object> settings = Map.of(
          "bootstrap.servers", args[0], "transactional.id", "sink-" + checkpoint, "transaction.timeout.ms", 900_000);
      try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
        producer.initTransactions();
        producer.beginTransaction();
        while (System.currentTimeMillis() < endMs) {
          for (var record : consumer.poll(Duration.ofSeconds(1))) {
            producer.send(new ProducerRecord<>("results", record.value()));
          }
        }
        producer.commitTransaction();
      }
      consumer.commitSync();
    }
  }
}
