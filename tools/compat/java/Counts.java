import java.util.Map;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StoreQueryParameters;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.errors.InvalidStateStoreException;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.QueryableStoreTypes;

/**
 * The counterpart of tools/bench/streams/counts-program.ts, with the same arguments. It counts the
 * records of each key, and exits when some keys have been counted once.
 */
public final class Counts {
  private Counts() {}

  public static void main(String[] arguments) throws Exception {
    var builder = new StreamsBuilder();
    builder.stream(arguments[1], Consumed.with(Serdes.String(), Serdes.String()))
        .groupByKey()
        .count(Materialized.as("counts"));
    var config = new StreamsConfig(Map.of(
        "bootstrap.servers", arguments[0],
        "application.id", "java-" + arguments[1],
        "state.dir", arguments[2],
        "processing.guarantee", "exactly_once_v2",
        // A member that has closed keeps its partitions for this long.
        "consumer.session.timeout.ms", 6000,
        "consumer.heartbeat.interval.ms", 2000));
    try (var streams = new KafkaStreams(builder.build(), config)) {
      streams.start();
      for (int at = 3; at < arguments.length; at++) {
        while (!isCounted(streams, arguments[at])) Thread.sleep(100);
      }
    }
  }

  private static boolean isCounted(KafkaStreams streams, String key) {
    var query = StoreQueryParameters.fromNameAndType("counts", QueryableStoreTypes.<String, Long>keyValueStore());
    if (streams.state().hasStartedOrFinishedShuttingDown()) throw new IllegalStateException("Kafka Streams has failed");
    try {
      return streams.state() == KafkaStreams.State.RUNNING && Long.valueOf(1).equals(streams.store(query).get(key));
    } catch (InvalidStateStoreException rebalancing) {
      return false;
    }
  }
}
