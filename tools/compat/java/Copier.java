import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.ProducerFencedException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Copies a number of records from each input partition to the same output partition, committing the
 * offsets in the transactions. Before every fifth transaction, it starts and aborts an extra one.
 * After an error it aborts and continues, as the producer's documentation recommends. It exits if
 * it is fenced, because no other producer uses its transactional IDs.
 *
 * Arguments: bootstrap, input topic, output topic, partitions, records per partition, records per
 * transaction.
 */
public final class Copier {
  private static final Duration WAIT = Duration.ofMillis(500);

  private Copier() {}

  public static void main(String[] arguments) throws Exception {
    List<Thread> threads = new ArrayList<>();
    for (int i = 0; i < Integer.parseInt(arguments[3]); i++) {
      int partition = i;
      threads.add(new Thread(() -> {
        try {
          copy(arguments, partition);
        } catch (Throwable error) {
          error.printStackTrace(System.out);
          Runtime.getRuntime().halt(1);
        }
      }));
    }
    for (Thread thread : threads) thread.start();
    for (Thread thread : threads) thread.join();
  }

  private static void copy(String[] arguments, int partition) {
    String name = "copier-" + partition;
    TopicPartition input = new TopicPartition(arguments[1], partition);
    long end = Long.parseLong(arguments[4]);
    int size = Integer.parseInt(arguments[5]);
    Map<String, Object> forProducer = Map.of("bootstrap.servers", arguments[0], "transactional.id", name);
    Map<String, Object> forConsumer = Map.of(
        "bootstrap.servers", arguments[0], "group.id", name, "enable.auto.commit", false,
        "auto.offset.reset", "earliest", "isolation.level", "read_committed", "max.poll.records", size);
    var bytes = new ByteArrayDeserializer();
    try (var producer = new KafkaProducer<>(forProducer, new ByteArraySerializer(), new ByteArraySerializer());
        var consumer = new KafkaConsumer<>(forConsumer, bytes, bytes)) {
      producer.initTransactions();
      consumer.assign(List.of(input));
      for (int turn = 0; consumer.position(input) < end; turn++) {
        List<ConsumerRecord<byte[], byte[]>> records = read(consumer, size);
        if (records.isEmpty()) continue;
        try {
          if (turn % 5 == 4) {
            producer.beginTransaction();
            producer.send(new ProducerRecord<>(arguments[2], partition, null, "aborted".getBytes()));
            producer.abortTransaction();
          }
          producer.beginTransaction();
          for (var one : records) {
            producer.send(new ProducerRecord<>(arguments[2], one.partition(), one.key(), one.value()));
          }
          var position = new OffsetAndMetadata(records.get(records.size() - 1).offset() + 1);
          producer.sendOffsetsToTransaction(Map.of(input, position), consumer.groupMetadata());
          producer.commitTransaction();
        } catch (ProducerFencedException error) {
          throw error;
        } catch (KafkaException error) {
          System.out.println(name + " aborts: " + error);
          producer.abortTransaction();
          var committed = consumer.committed(Set.of(input)).get(input);
          consumer.seek(input, committed == null ? 0 : committed.offset());
        }
      }
    }
  }

  /** Reads the records for one transaction, or fewer if no more arrive for a while. */
  private static List<ConsumerRecord<byte[], byte[]>> read(
      KafkaConsumer<byte[], byte[]> consumer, int size) {
    List<ConsumerRecord<byte[], byte[]>> records = new ArrayList<>();
    while (records.size() < size) {
      var more = consumer.poll(WAIT);
      if (more.isEmpty()) break;
      for (var one : more) records.add(one);
    }
    return records;
  }
}
