import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.function.BiFunction;
import org.apache.kafka.common.metadata.MetadataRecordType;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.protocol.MessageUtil;
import org.apache.kafka.common.protocol.ObjectSerializationCache;
import org.apache.kafka.metadata.MetadataRecordSerde;
import org.apache.kafka.server.common.ApiMessageAndVersion;

/** Writes the definitions and samples of the records in internal topics, and of those in opaque fields. */
final class Records {
  /** Encodes a version of a message with the prefix that it is stored with. */
  private interface Framing extends BiFunction<Short, ApiMessage, byte[]> {}

  private final Path folder;
  private final List<ObjectNode> samples = new ArrayList<>();

  Records(Path folder) {
    this.folder = folder;
  }

  void writeCoordinator(String name, String topic) throws Exception {
    Class<?> types = Class.forName("org.apache.kafka.coordinator." + name + ".generated.CoordinatorRecordType");
    Map<String, Definition> all = Definition.inJarOf(types, "common/message");
    ObjectNode file = Json.NODES.objectNode().put("topic", topic);
    ArrayNode records = file.put("keyPrefix", "int16 type id").put("valuePrefix", "int16 version").putArray("records");
    for (Object type : types.getEnumConstants()) {
      short id = (short) types.getMethod("id").invoke(type);
      Definition key = all.get(types.getMethod("newRecordKey").invoke(type).getClass().getSimpleName());
      Definition value = all.get(types.getMethod("newRecordValue").invoke(type).getClass().getSimpleName());
      String recordName = key.name.replaceAll("Key$", "");
      ObjectNode record = records.addObject().put("id", id).put("name", recordName);
      ObjectNode names = Json.NODES.objectNode().put("record", recordName).put("id", id);
      record.set("key", add(key, names.put("part", "key"), (version, one) -> MessageUtil.toCoordinatorTypePrefixedBytes(one)));
      record.set("value", add(value, names.put("part", "value"), MessageUtil::toVersionPrefixedBytes));
    }
    save(name + "-coordinator", file);
  }

  void writeMetadata() throws Exception {
    Map<String, Definition> all = Definition.inJarOf(MetadataRecordType.class, "common/metadata");
    ObjectNode file = Json.NODES.objectNode().put("topic", "__cluster_metadata");
    ArrayNode records = file.put("valuePrefix", "uvarint frame version 1, uvarint type id, uvarint version").putArray("records");
    for (MetadataRecordType type : MetadataRecordType.values()) {
      Definition message = all.get(type.newMetadataRecord().getClass().getSimpleName());
      ObjectNode names = Json.NODES.objectNode().put("record", message.name).put("id", type.id());
      records.addObject().put("id", type.id()).setAll(add(message, names, Records::metadataFrame));
    }
    save("metadata", file);
  }

  private static byte[] metadataFrame(short version, ApiMessage message) {
    var cache = new ObjectSerializationCache();
    var record = new ApiMessageAndVersion(message, version);
    ByteBuffer buffer = ByteBuffer.allocate(MetadataRecordSerde.INSTANCE.recordSize(record, cache));
    MetadataRecordSerde.INSTANCE.write(record, cache, new ByteBufferAccessor(buffer));
    return buffer.array();
  }

  void writeEmbedded(Map<String, Definition> messages) throws Exception {
    ObjectNode file = Json.NODES.objectNode().put("prefix", "int16 version");
    ArrayNode records = file.putArray("records");
    for (String name : List.of("ConsumerProtocolAssignment", "ConsumerProtocolSubscription", "DefaultPrincipalData")) {
      records.add(add(messages.get(name), Json.NODES.objectNode().put("record", name), MessageUtil::toVersionPrefixedBytes));
    }
    save("embedded", file);
  }

  /** Adds the samples of a message, and returns its definition. */
  private ObjectNode add(Definition message, ObjectNode names, Framing framing) throws Exception {
    for (ObjectNode sample : Golden.samples(message, names)) {
      short version = sample.get("version").shortValue();
      byte[] framed = framing.apply(version, Golden.decode(message, sample.get("hex").asText(), version));
      samples.add(sample.put("framed", Values.HEX.formatHex(framed)));
    }
    return message.toJson();
  }

  private void save(String name, ObjectNode file) throws Exception {
    Json.write(folder.resolve("records/" + name + ".json"), file);
    Json.writeLines(folder.resolve("golden/records/" + name + ".jsonl"), samples);
    samples.clear();
  }
}
