import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.protocol.MessageUtil;
import org.apache.kafka.common.protocol.Readable;
import org.apache.kafka.common.protocol.types.RawTaggedField;

/** Sample messages, each with the bytes to which Kafka's own classes encode it. */
final class Golden {
  private static final int[] UNKNOWN_TAGS = {1000, 70_000};

  /** Returns the samples of all versions. Each starts with the fields of `names`. */
  static List<ObjectNode> samples(Definition message, ObjectNode names) throws Exception {
    List<ObjectNode> all = new ArrayList<>();
    for (int version : message.versions.all()) {
      Set<JsonNode> seen = new HashSet<>();
      for (Values.Fill fill : Values.Fill.values()) {
        ObjectNode sample = sample(message, names, version, fill, false);
        if (seen.add(sample.get("hex"))) all.add(sample);
      }
      if (message.flexible.has(version)) all.add(sample(message, names, version, Values.Fill.MIXED, true));
    }
    return all;
  }

  private static ObjectNode sample(Definition message, ObjectNode names, int version, Values.Fill fill,
      boolean hasUnknownTags) throws Exception {
    Values values = new Values((message.name + version + fill + hasUnknownTags).hashCode());
    ObjectNode json = values.fill(message.fields, version, fill);
    ApiMessage filled = fromJson(message, json, version);
    ArrayNode tags = Json.NODES.arrayNode();
    for (int tag : hasUnknownTags ? UNKNOWN_TAGS : new int[0]) {
      byte[] data = values.bytes(4);
      filled.unknownTaggedFields().add(new RawTaggedField(tag, data));
      tags.addObject().put("tag", tag).put("hex", Values.HEX.formatHex(data));
    }
    String hex = encode(filled, version);
    var print = converterOf(message).getMethod("write", message.type, short.class);
    dropDefaultTags(json, (JsonNode) print.invoke(null, decode(message, hex, version), (short) version));
    ObjectNode sample = names.deepCopy().put("version", version);
    sample.put("variant", hasUnknownTags ? "unknown-tags" : fill.name().toLowerCase()).put("hex", hex).set("json", json);
    return hasUnknownTags ? sample.set("unknownTags", tags) : sample;
  }

  /** Removes the tagged fields that Kafka has left out, because they have their default values. */
  private static void dropDefaultTags(JsonNode ours, JsonNode printed) {
    if (ours instanceof ObjectNode object) {
      object.properties().removeIf(field -> !printed.has(field.getKey()));
      object.properties().forEach(field -> dropDefaultTags(field.getValue(), printed.get(field.getKey())));
    } else for (int i = 0; i < ours.size(); i++) dropDefaultTags(ours.get(i), printed.get(i));
  }

  private static Class<?> converterOf(Definition message) throws ClassNotFoundException {
    return Class.forName(message.type.getName() + "JsonConverter");
  }

  static ApiMessage fromJson(Definition message, JsonNode json, int version) throws Exception {
    var read = converterOf(message).getMethod("read", JsonNode.class, short.class);
    return (ApiMessage) read.invoke(null, toKafka(message.fields, json), (short) version);
  }

  /** Converts to the JSON that Kafka reads, in which int64 is a number and bytes are binary. */
  private static JsonNode toKafka(List<Definition.Field> fields, JsonNode json) {
    ObjectNode converted = Json.NODES.objectNode();
    for (Definition.Field field : fields) {
      if (json.has(field.name())) converted.set(field.name(), toKafka(field, json.get(field.name())));
    }
    return converted;
  }

  private static JsonNode toKafka(Definition.Field field, JsonNode value) {
    if (value.isNull()) return value;
    if (value.isArray()) {
      ArrayNode list = Json.NODES.arrayNode();
      value.forEach(element -> list.add(toKafka(field, element)));
      return list;
    }
    return switch (field.element()) {
      case "int64" -> Json.NODES.numberNode(Long.parseLong(value.asText()));
      case "bytes", "records" -> Json.NODES.binaryNode(Values.HEX.parseHex(value.asText()));
      default -> field.fields() == null ? value : toKafka(field.fields(), value);
    };
  }

  static String encode(ApiMessage message, int version) {
    return Values.HEX.formatHex(bytesOf(MessageUtil.toByteBufferAccessor(message, (short) version).buffer()));
  }

  static ApiMessage decode(Definition message, String hex, int version) throws Exception {
    var input = new ByteBufferAccessor(ByteBuffer.wrap(Values.HEX.parseHex(hex)));
    return (ApiMessage) message.type.getConstructor(Readable.class, short.class).newInstance(input, (short) version);
  }

  static byte[] bytesOf(ByteBuffer buffer) {
    byte[] bytes = new byte[buffer.remaining()];
    buffer.duplicate().get(bytes);
    return bytes;
  }
}
