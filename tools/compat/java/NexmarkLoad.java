import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.Arrays;
import java.util.Comparator;
import java.util.Map;
import java.util.Properties;
import java.util.stream.Stream;
import org.apache.kafka.common.serialization.Serde;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.EmitStrategy;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.kstream.Windowed;

/**
 * Runs five of the queries of `tools/bench/streams/nexmark-queries.ts`. Arguments: BOOTSTRAP QUERY STATE.
 */
public final class NexmarkLoad {
  private static final ObjectMapper JSON = new ObjectMapper();
  private static final Duration GRACE = Duration.ofSeconds(4);

  public record Bid(String auction, String bidder, double price, String channel, String url, long atMs) {}

  public record Auction(String id, String seller, int category, long atMs, long expiresMs) {}

  public record Prices(long count, double sum, double min, double max) {}

  private NexmarkLoad() {}

  public static void main(String[] arguments) {
    StreamsBuilder builder = new StreamsBuilder();
    query(builder, arguments[1]).to("results", Produced.with(json(Object.class), json(Object.class)));
    Properties properties = new Properties();
    properties.put("bootstrap.servers", arguments[0]);
    properties.put("application.id", "load");
    properties.put("processing.guarantee", "exactly_once_v2");
    properties.put("commit.interval.ms", 100);
    properties.put("auto.offset.reset", "earliest");
    properties.put("replication.factor", 1);
    properties.put("state.dir", arguments[2]);
    KafkaStreams streams = new KafkaStreams(builder.build(), properties);
    Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
    streams.start();
  }

  private static KStream<Object, Object> query(StreamsBuilder builder, String name) {
    Serde<String> keys = Serdes.String();
    KStream<String, Bid> bids = builder.stream("bids", Consumed.with(keys, json(Bid.class)));
    return untyped(
        switch (name) {
          case "q0" -> bids;
          case "q12" ->
              bids.groupBy((key, bid) -> bid.bidder(), Grouped.with(keys, json(Bid.class)))
                  .windowedBy(TimeWindows.ofSizeAndGrace(Duration.ofSeconds(10), GRACE))
                  .emitStrategy(EmitStrategy.onWindowClose())
                  .count()
                  .toStream((key, count) -> keyOf(key));
          case "q17" ->
              bids.mapValues(bid -> new Prices(1, bid.price(), bid.price(), bid.price()))
                  .groupByKey(Grouped.with(keys, json(Prices.class)))
                  .windowedBy(TimeWindows.ofSizeAndGrace(Duration.ofDays(1), GRACE))
                  .reduce(NexmarkLoad::combined)
                  .toStream((key, prices) -> keyOf(key));
          case "q19" ->
              bids.groupByKey()
                  .aggregate(() -> new Bid[0], NexmarkLoad::topTen, Materialized.with(keys, json(Bid[].class)))
                  .toStream();
          case "q20" ->
              bids.join(
                  builder
                      .table("auctions", Consumed.with(keys, json(Auction.class)))
                      .filter((key, auction) -> auction.category() == 10),
                  (bid, auction) -> Map.of("bid", bid, "auction", auction));
          default -> throw new IllegalArgumentException("unknown query " + name);
        });
  }

  private static Prices combined(Prices a, Prices b) {
    return new Prices(a.count() + b.count(), a.sum() + b.sum(), Math.min(a.min(), b.min()), Math.max(a.max(), b.max()));
  }

  private static Bid[] topTen(String key, Bid bid, Bid[] top) {
    return Stream.concat(Arrays.stream(top), Stream.of(bid))
        .sorted(Comparator.comparingDouble(Bid::price).reversed())
        .limit(10)
        .toArray(Bid[]::new);
  }

  private static Object keyOf(Windowed<String> key) {
    return Map.of("key", key.key(), "startMs", key.window().start(), "endMs", key.window().end());
  }

  @SuppressWarnings("unchecked")
  private static KStream<Object, Object> untyped(KStream<?, ?> stream) {
    return (KStream<Object, Object>) stream;
  }

  private static <T> Serde<T> json(Class<T> type) {
    return Serdes.serdeFrom(
        (topic, value) -> {
          try {
            return value == null ? null : JSON.writeValueAsBytes(value);
          } catch (IOException error) {
            throw new UncheckedIOException(error);
          }
        },
        (topic, bytes) -> {
          try {
            return bytes == null ? null : JSON.readValue(bytes, type);
          } catch (IOException error) {
            throw new UncheckedIOException(error);
          }
        });
  }
}
