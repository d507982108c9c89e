import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.JsonNodeFactory;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;

/** Reads JSON with comments, and writes JSON whose changes are easy to review. */
final class Json {
  static final JsonNodeFactory NODES = JsonNodeFactory.instance;
  static final ObjectMapper MAPPER = new ObjectMapper().configure(JsonParser.Feature.ALLOW_COMMENTS, true);
  private static final int WIDTH = 120;

  static void write(Path file, JsonNode node) throws IOException {
    writeLines(file, List.of(pretty(node, 0, 0)));
  }

  static void writeLines(Path file, List<?> lines) throws IOException {
    Files.createDirectories(file.getParent());
    Files.writeString(file, String.join("\n", lines.stream().map(Object::toString).toList()) + "\n");
  }

  /** Prints a value on one line, with `padding` inside the braces of objects. */
  static String flat(JsonNode node, String padding) {
    if (!node.isContainerNode() || node.isEmpty()) return node.toString();
    List<String> parts = new ArrayList<>();
    if (node.isArray()) {
      node.forEach(one -> parts.add(flat(one, padding)));
      return "[" + String.join(", ", parts) + "]";
    }
    node.properties().forEach(one -> parts.add(keyOf(one.getKey()) + flat(one.getValue(), padding)));
    return "{" + padding + String.join(", ", parts) + padding + "}";
  }

  private static String keyOf(String name) {
    return NODES.textNode(name) + ": ";
  }

  /** `used` is the width of what else is on the line. */
  private static String pretty(JsonNode node, int indent, int used) {
    String flat = flat(node, " ");
    boolean isField = node.has("name") && node.has("type") && node.has("versions");
    boolean isRow = isField ? !node.has("fields") : node.has("code");
    if (!node.isContainerNode() || isRow || indent + used + flat.length() <= WIDTH) return flat;
    if (node.isArray()) return elements(node, indent);
    List<String> parts = new ArrayList<>();
    for (var one : node.properties()) {
      String key = keyOf(one.getKey());
      JsonNode value = one.getValue();
      if (!isField) parts.add(key + pretty(value, indent + 2, key.length() + 1));
      else parts.add(key + (value.isArray() && key.contains("fields") ? elements(value, indent) : flat(value, " ")));
    }
    return isField ? "{ " + String.join(", ", parts) + " }" : "{" + lines(parts, indent) + "}";
  }

  private static String elements(JsonNode array, int indent) {
    List<String> parts = new ArrayList<>();
    array.forEach(one -> parts.add(pretty(one, indent + 2, 1)));
    return "[" + lines(parts, indent) + "]";
  }

  private static String lines(List<String> parts, int indent) {
    String start = "\n" + " ".repeat(indent + 2);
    return start + String.join("," + start, parts) + "\n" + " ".repeat(indent);
  }
}
