import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.jar.JarFile;

/** A message as the definition file in Kafka's jar describes it, without the descriptions. */
final class Definition {
  /** `fields` is null unless the field is a struct or an array of them. */
  record Field(String name, String type, Range versions, Range nullable, Range tagged, int tag, Range flexible,
      JsonNode defaultValue, boolean ignorable, boolean mapKey, String entity, List<Field> fields) {
    boolean isArray() {
      return type.startsWith("[]");
    }

    String element() {
      return type.replace("[]", "");
    }
  }

  final String name;
  /** The class that Kafka has generated from the definition. */
  final Class<?> type;
  final Range versions;
  final Range flexible;
  final List<Field> fields;
  private final Map<String, JsonNode> commonStructs = new HashMap<>();

  /** Returns the messages in a folder of the jar that contains `anchor`, by name. */
  static Map<String, Definition> inJarOf(Class<?> anchor, String folder) throws Exception {
    Map<String, Definition> all = new TreeMap<>();
    try (JarFile jar = new JarFile(anchor.getProtectionDomain().getCodeSource().getLocation().toURI().getPath())) {
      for (var entry : Collections.list(jar.entries())) {
        if (!entry.getName().startsWith(folder + "/") || !entry.getName().endsWith(".json")) continue;
        JsonNode root = Json.MAPPER.readTree(jar.getInputStream(entry));
        if (root.get("validVersions").asText().equals("none")) continue;
        all.put(root.get("name").asText(), new Definition(root, anchor.getPackageName()));
      }
    }
    return all;
  }

  private Definition(JsonNode root, String javaPackage) throws ClassNotFoundException {
    name = root.get("name").asText();
    boolean hasSuffix = List.of("request", "response", "header").contains(root.get("type").asText());
    type = Class.forName(javaPackage + "." + name + (hasSuffix ? "Data" : ""));
    versions = Range.parse(root.get("validVersions").asText());
    flexible = rangeOf(root, "flexibleVersions", versions);
    root.path("commonStructs").forEach(one -> commonStructs.put(one.get("name").asText(), one.get("fields")));
    fields = fieldsOf(root.get("fields"), versions);
  }

  private static Range rangeOf(JsonNode node, String key, Range parent) {
    return Range.parse(node.path(key).asText("none")).within(parent);
  }

  private List<Field> fieldsOf(JsonNode nodes, Range parent) {
    List<Field> all = new ArrayList<>();
    for (JsonNode node : nodes) {
      Range range = rangeOf(node, node.has("versions") ? "versions" : "taggedVersions", parent);
      if (range.isEmpty()) continue;
      String type = node.get("type").asText();
      JsonNode inner = node.has("fields") ? node.get("fields") : commonStructs.get(type.replace("[]", ""));
      all.add(new Field(decapitalize(node.get("name").asText()), type, range,
          rangeOf(node, "nullableVersions", range), rangeOf(node, "taggedVersions", range), node.path("tag").asInt(-1),
          node.has("flexibleVersions") ? rangeOf(node, "flexibleVersions", range) : flexible,
          defaultOf(type, node.get("default")), node.path("ignorable").asBoolean(), node.path("mapKey").asBoolean(),
          node.path("entityType").asText(null), inner == null ? null : fieldsOf(inner, range)));
    }
    return all;
  }

  static String decapitalize(String name) {
    return name.substring(0, 1).toLowerCase() + name.substring(1);
  }

  /** Returns the value of a field that is not on the wire, or null for a struct. */
  private static JsonNode defaultOf(String type, JsonNode given) {
    // Kafka's generator takes the string "null" for a default, and ignores a bare null.
    String text = given == null || given.isNull() ? "" : given.asText();
    if (text.equals("null")) return Json.NODES.nullNode();
    if (type.startsWith("[]")) return Json.NODES.arrayNode();
    return switch (type) {
      case "bool" -> Json.NODES.booleanNode(text.equals("true"));
      case "int8", "int16", "uint16", "int32", "uint32" -> Json.NODES.numberNode(text.isEmpty() ? 0 : Long.decode(text));
      case "int64" -> Json.NODES.textNode(text.isEmpty() ? "0" : Long.decode(text).toString());
      case "float64" -> Json.NODES.numberNode(text.isEmpty() ? 0.0 : Double.parseDouble(text));
      case "string", "bytes" -> Json.NODES.textNode(text);
      case "uuid" -> Json.NODES.textNode(text.isEmpty() ? "AAAAAAAAAAAAAAAAAAAAAA" : text);
      case "records" -> Json.NODES.nullNode();
      default -> null;
    };
  }

  ObjectNode toJson() {
    ObjectNode json = Json.NODES.objectNode().put("name", name).put("versions", versions.toString());
    return json.put("flexible", flexible.toString()).set("fields", toJson(fields));
  }

  ArrayNode toJson(List<Field> list) {
    ArrayNode all = Json.NODES.arrayNode();
    for (Field field : list) {
      ObjectNode node = all.addObject().put("name", field.name).put("type", field.type);
      node.put("versions", field.versions.toString());
      if (!field.nullable.isEmpty()) node.put("nullable", field.nullable.toString());
      if (!field.tagged.isEmpty()) node.put("tag", field.tag).put("tagged", field.tagged.toString());
      if (!field.flexible.equals(flexible)) node.put("flexible", field.flexible.toString());
      JsonNode value = field.defaultValue;
      if (value != null && !value.equals(defaultOf(field.type, null))) node.set("default", value);
      if (field.ignorable) node.put("ignorable", true);
      if (field.mapKey) node.put("mapKey", true);
      if (field.entity != null) node.put("entity", field.entity);
      if (field.fields != null) node.set("fields", toJson(field.fields));
    }
    return all;
  }

  /** Prints the wire layout of one version in the notation of base/wire/testing/layout.ts. */
  String layout(List<Field> list, int version) {
    List<String> parts = new ArrayList<>();
    Map<Integer, String> tags = new TreeMap<>();
    for (Field field : list) {
      if (!field.versions.has(version)) continue;
      String text = field.name + ":" + typeOf(field, version) + (field.nullable.has(version) ? "?" : "");
      if (field.tagged.has(version)) tags.put(field.tag, field.tag + " " + text);
      else parts.add(text);
    }
    if (flexible.has(version)) parts.add("<" + String.join(", ", tags.values()) + ">");
    return String.join(" ", parts);
  }

  private String typeOf(Field field, int version) {
    String compact = field.flexible.has(version) ? "~" : "";
    String element = field.fields == null ? field.element() : "{" + layout(field.fields, version) + "}";
    if (List.of("string", "bytes", "records").contains(element)) element = compact + element;
    return field.isArray() ? compact + "[]" + element : element;
  }
}
