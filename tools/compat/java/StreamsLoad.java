import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serde;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.JoinWindows;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.kstream.StreamJoined;
import org.apache.kafka.streams.kstream.TimeWindows;

/**
 * Runs the workloads of `tools/bench/streams/streams-work.ts`. Arguments: BOOTSTRAP WORK GUARANTEE STATE.
 */
public final class StreamsLoad {
  private static final ObjectMapper JSON = new ObjectMapper();

  public record Order(String user, int amount, String item) {}

  private StreamsLoad() {}

  public static void main(String[] arguments) throws Exception {
    StreamsBuilder builder = new StreamsBuilder();
    Serde<Order> orders = Serdes.serdeFrom((topic, order) -> write(order), (topic, bytes) -> read(bytes));
    KStream<String, Order> stream = builder.stream("orders", Consumed.with(Serdes.String(), orders));
    if (arguments[1].equals("json")) {
      stream
          .mapValues(order -> new Order(order.user(), order.amount() * 2, order.item()))
          .to("doubled", Produced.with(Serdes.String(), orders));
    } else if (arguments[1].equals("join")) {
      stream
          .join(
              builder.stream("payments", Consumed.with(Serdes.String(), orders)),
              (order, payment) -> new Order(order.user(), payment.amount(), order.item()),
              JoinWindows.ofTimeDifferenceAndGrace(Duration.ofSeconds(10), Duration.ofSeconds(1)).before(Duration.ZERO),
              StreamJoined.with(Serdes.String(), orders, orders))
          .to("doubled", Produced.with(Serdes.String(), orders));
    } else {
      stream
          .groupByKey()
          .windowedBy(TimeWindows.ofSizeAndGrace(Duration.ofMinutes(1), Duration.ofSeconds(10)))
          .count(Materialized.as("counts"));
    }
    Properties properties = new Properties();
    properties.put("bootstrap.servers", arguments[0]);
    properties.put("application.id", "load");
    properties.put("processing.guarantee", arguments[2].equals("exactly-once") ? "exactly_once_v2" : "at_least_once");
    properties.put("commit.interval.ms", 100);
    properties.put("auto.offset.reset", "earliest");
    properties.put("replication.factor", 1);
    properties.put("state.dir", arguments[3]);
    KafkaStreams streams = new KafkaStreams(builder.build(), properties);
    Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
    streams.start();
  }

  private static byte[] write(Order order) {
    try {
      return JSON.writeValueAsBytes(order);
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
  }

  private static Order read(byte[] bytes) {
    try {
      return JSON.readValue(bytes, Order.class);
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
  }
}
