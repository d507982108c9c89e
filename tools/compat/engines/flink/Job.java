import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.TransactionNamingStrategy;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * Reads values of the form KEY:SERIAL, and appends the count of their key. The arguments are the
 * brokers, the naming strategy, the sink's uid, and Flink's settings as NAME=VALUE. The job stops
 * with a savepoint when the file "stop" appears, and writes the savepoint's path to "savepoint".
 */
public class Job {
  static class Count extends RichMapFunction<String, String> {
    private transient ValueState<Integer> count;

    @Override
    public void open(OpenContext context) {
      count = getRuntimeContext().getState(new ValueStateDescriptor<>("count", Integer.class));
    }

    @Override
    public String map(String value) throws Exception {
      count.update(count.value() == null ? 1 : count.value() + 1);
      return value + ":" + count.value();
    }
  }

  public static void main(String[] args) throws Exception {
    var settings = Configuration.fromMap(Map.of(
        "execution.checkpointing.interval", "2s",
        "execution.checkpointing.dir", Path.of("checkpoints").toUri().toString(),
        "execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION",
        "rest.bind-address", "127.0.0.1",
        "jobmanager.bind-host", "127.0.0.1",
        "taskmanager.bind-host", "127.0.0.1"));
    for (int at = 3; at < args.length; at++) {
      var setting = args[at].split("=", 2);
      settings.setString(setting[0], setting[1]);
    }
    var source = KafkaSource.<String>builder()
        .setBootstrapServers(args[0])
        .setTopics("input")
        .setGroupId("flink")
        .setProperty("isolation.level", "read_committed")
        .setValueOnlyDeserializer(new SimpleStringSchema())
        .build();
    var sink = KafkaSink.<String>builder()
        .setBootstrapServers(args[0])
        .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
        .setTransactionalIdPrefix("flink")
        .setTransactionNamingStrategy(TransactionNamingStrategy.valueOf(args[1]))
        .setProperty("transaction.timeout.ms", "900000")
        .setRecordSerializer(KafkaRecordSerializationSchema.<String>builder()
            .setTopic("output")
            .setKeySerializationSchema(new SimpleStringSchema())
            .setValueSerializationSchema(new SimpleStringSchema())
            .build())
        .build();
    var environment = StreamExecutionEnvironment.createLocalEnvironment(settings);
    environment.fromSource(source, WatermarkStrategy.noWatermarks(), "input").uid("source")
        .keyBy(value -> value.split(":")[0])
        .map(new Count()).uid("count")
        .sinkTo(sink).uid(args[2]);
    var job = environment.executeAsync();
    while (!Files.deleteIfExists(Path.of("stop"))) Thread.sleep(100);
    var directory = Path.of("savepoints").toUri().toString();
    var savepoint = job.stopWithSavepoint(false, directory, SavepointFormatType.CANONICAL).get();
    Files.writeString(Path.of("savepoint"), savepoint);
    System.exit(0);
  }
}
