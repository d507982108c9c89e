import java.nio.file.Path;
import java.util.Arrays;
import java.util.stream.Collectors;
import org.apache.kafka.common.message.ApiMessageType;

/** Writes the test data of the Kafka on the class path. The arguments are a folder and the API keys. */
final class Main {
  public static void main(String[] arguments) throws Exception {
    Path folder = Path.of(arguments[0]);
    var keys = Arrays.stream(arguments).skip(1).map(Integer::valueOf).collect(Collectors.toSet());
    var messages = Definition.inJarOf(ApiMessageType.class, "common/message");
    new Apis(folder, messages).write(keys);
    Records records = new Records(folder);
    records.writeCoordinator("group", "__consumer_offsets");
    records.writeCoordinator("transaction", "__transaction_state");
    records.writeMetadata();
    records.writeEmbedded(messages);
    new Settings().write(folder.resolve("settings.jsonl"));
  }
}
