import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.HexFormat;
import java.util.List;
import java.util.Random;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.compress.Compression;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.record.internal.SimpleRecord;

/** Fills messages with seeded values, as JSON: an int64 is a decimal string, and bytes are hex. */
final class Values {
  enum Fill { EMPTY, FULL, MIXED }

  static final HexFormat HEX = HexFormat.of();
  private static final String[] TEXTS =
      {"a", "orders", "orders.eu-1", "Größe", "日本語", "emoji 🦊", "x y/z", "\u0000nul", "é".repeat(70)};
  private final Random random;

  Values(long seed) {
    random = new Random(seed);
  }

  ObjectNode fill(List<Definition.Field> fields, int version, Fill fill) {
    ObjectNode json = Json.NODES.objectNode();
    for (Definition.Field field : fields) {
      if (!field.versions().has(version)) continue;
      if (field.tagged().has(version) && (fill == Fill.EMPTY || fill == Fill.MIXED && random.nextBoolean())) continue;
      if (field.nullable().has(version) && (fill == Fill.EMPTY || fill == Fill.MIXED && random.nextInt(3) == 0)) {
        json.putNull(field.name());
      } else if (field.isArray()) {
        int count = fill == Fill.EMPTY ? 0 : fill == Fill.FULL ? 2 : random.nextInt(3);
        ArrayNode list = json.putArray(field.name());
        for (int i = 0; i < count; i++) list.add(element(field, version, fill));
      } else json.set(field.name(), element(field, version, fill));
    }
    return json;
  }

  private JsonNode element(Definition.Field field, int version, Fill fill) {
    if (field.fields() != null) return fill(field.fields(), version, fill);
    return Json.MAPPER.valueToTree(fill == Fill.EMPTY ? zero(field.element()) : scalar(field.element(), fill));
  }

  private Object scalar(String type, Fill fill) {
    return switch (type) {
      case "bool" -> fill == Fill.FULL || random.nextBoolean();
      case "int8" -> pick(1, -1, 3, Byte.MIN_VALUE, Byte.MAX_VALUE);
      case "int16" -> pick(1, -1, 515, Short.MIN_VALUE, Short.MAX_VALUE);
      case "uint16" -> pick(1, 9092, 40000, 65535);
      case "int32" -> pick(1, -1, random.nextInt(), Integer.MIN_VALUE, Integer.MAX_VALUE);
      case "uint32" -> pick(1, 3_000_000_000L, 4_294_967_295L);
      case "int64" -> "" + pick(1, -1, random.nextLong(), (1L << 53) + 1, Long.MIN_VALUE, Long.MAX_VALUE);
      case "float64" -> List.of(0.1, -1.5, 1e300, 4.9e-324, 1234567.875).get(random.nextInt(5));
      case "string" -> TEXTS[random.nextInt(TEXTS.length)];
      case "uuid" -> new Uuid(random.nextLong(), random.nextLong()).toString();
      case "bytes" -> HEX.formatHex(bytes(random.nextInt(fill == Fill.FULL ? 1 : 0, 20)));
      case "records" -> fill == Fill.MIXED && random.nextInt(4) == 0 ? "" : HEX.formatHex(records());
      default -> throw new IllegalStateException("unknown type " + type);
    };
  }

  private static Object zero(String type) {
    return switch (type) {
      case "bool" -> false;
      case "float64" -> 0.0;
      case "int64" -> "0";
      case "string", "bytes", "records" -> "";
      case "uuid" -> Uuid.ZERO_UUID.toString();
      default -> 0L;
    };
  }

  private long pick(long... values) {
    return values[random.nextInt(values.length)];
  }

  byte[] bytes(int length) {
    byte[] bytes = new byte[length];
    random.nextBytes(bytes);
    return bytes;
  }

  private byte[] records() {
    var record = new SimpleRecord(1_700_000_000_000L, bytes(3), bytes(random.nextInt(9)));
    return Golden.bytesOf(MemoryRecords.withRecords(Compression.NONE, record).buffer());
  }
}
