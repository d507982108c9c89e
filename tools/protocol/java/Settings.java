import com.fasterxml.jackson.databind.node.ObjectNode;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.function.BiConsumer;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigDef.ConfigKey;
import org.apache.kafka.coordinator.group.GroupConfig;
import org.apache.kafka.server.config.DynamicBrokerConfig;
import org.apache.kafka.server.config.DynamicConfig;
import org.apache.kafka.server.config.QuotaConfig;
import org.apache.kafka.server.config.ServerTopicConfigSynonyms;
import org.apache.kafka.server.metrics.ClientMetricsConfigs;
import org.apache.kafka.storage.internals.log.LogConfig;

/** Writes the name, type, default and rules of each setting, without its documentation. */
final class Settings {
  private final List<String> lines = new ArrayList<>();

  void write(Path file) throws Exception {
    Map<String, String> modes = DynamicBrokerConfig.dynamicConfigUpdateModes();
    add("broker", List.of(DynamicConfig.Broker.configKeys(), KafkaConfig.configDef().configKeys()),
        (key, json) -> json.put("mode", modes.getOrDefault(key.name, "read-only")));
    add("topic", List.of(LogConfig.configKeys()), Settings::addSynonyms);
    add("group", List.of(GroupConfig.CONFIG_DEF.configKeys()), (key, json) -> {});
    add("client-metrics", List.of(ClientMetricsConfigs.configDef().configKeys()), (key, json) -> {});
    add("quota", List.of(QuotaConfig.userAndClientQuotaConfigs().configKeys(), QuotaConfig.ipConfigs().configKeys()),
        (key, json) -> {});
    Json.writeLines(file, lines);
  }

  /** Adds the broker settings that supply a topic setting's default, with the factors of their units. */
  private static void addSynonyms(ConfigKey key, ObjectNode json) {
    boolean isNumber = key.type == ConfigDef.Type.INT || key.type == ConfigDef.Type.LONG;
    for (var synonym : ServerTopicConfigSynonyms.ALL_TOPIC_CONFIG_SYNONYMS.getOrDefault(key.name, List.of())) {
      long times = isNumber ? Long.parseLong(synonym.converter().apply("1")) : 1;
      if (times == 1) json.withArray("synonyms").add(synonym.name());
      else json.withArray("synonyms").addObject().put("name", synonym.name()).put("times", times);
    }
  }

  private void add(String kind, List<Map<String, ConfigKey>> tables, BiConsumer<ConfigKey, ObjectNode> addDetails) {
    Map<String, ConfigKey> keys = new TreeMap<>();
    tables.forEach(keys::putAll);
    for (ConfigKey key : keys.values()) {
      ObjectNode json = Json.NODES.objectNode().put("kind", kind).put("name", key.name).put("type", key.type.name());
      if (key.hasDefault()) json.put("default", ConfigDef.convertToString(key.defaultValue, key.type));
      String rule = key.validator == null ? "" : key.validator.toString();
      // A validator without a description prints its address.
      if (rule.matches(".*@[0-9a-f]+")) rule = key.validator.getClass().getSimpleName().replaceAll("\\$\\$Lambda.*", "lambda");
      if (!rule.isEmpty()) json.put("validator", rule);
      if (key.internalConfig) json.put("internal", true);
      addDetails.accept(key, json);
      lines.add(Json.flat(json, ""));
    }
  }
}
