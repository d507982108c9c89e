import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.IntUnaryOperator;
import org.apache.kafka.common.errors.InvalidMetadataException;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.message.ApiMessageType;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.protocol.Errors;

/** Writes the definitions, samples and frames of the chosen APIs, and the layouts of all of them. */
final class Apis {
  private final Path folder;
  private final Map<String, Definition> messages;
  private final List<String> layouts = new ArrayList<>();
  private final List<ObjectNode> frames = new ArrayList<>();
  /** Counts the frames of all APIs, so that choosing a further API changes no other frame. */
  private int frameCount;

  Apis(Path folder, Map<String, Definition> messages) {
    this.folder = folder;
    this.messages = messages;
  }

  void write(Set<Integer> keys) throws Exception {
    for (ApiKeys api : ApiKeys.values()) {
      Definition request = messages.get(api.name + "Request");
      Definition response = messages.get(api.name + "Response");
      // Kafka has removed all versions of some APIs.
      if (request == null) continue;
      for (int version : request.versions.all()) {
        String prefix = api.id + " " + api.name + " " + version;
        layouts.add(prefix + " request " + request.layout(request.fields, version));
        layouts.add(prefix + " response " + response.layout(response.fields, version));
      }
      if (keys.contains((int) api.id)) writeApi(api, request, response);
      else frameCount += 2 * framedVersions(request).size();
    }
    Json.writeLines(folder.resolve("layouts.txt"), layouts);
    Json.writeLines(folder.resolve("golden/frames.jsonl"), frames);
    writeHeaders();
    writeErrors();
  }

  private void writeApi(ApiKeys api, Definition request, Definition response) throws Exception {
    String file = String.format("%02d-%s", api.id, api.name);
    ApiMessageType type = api.messageType;
    ObjectNode json = Json.NODES.objectNode().put("key", api.id).put("name", api.name);
    ArrayNode listeners = json.putArray("listeners");
    type.listeners().forEach(listener -> listeners.add(listener.name().toLowerCase()));
    json.put("versions", request.versions.toString());
    json.put("stable", new Range(type.lowestSupportedVersion(), type.highestSupportedVersion(false)).toString());
    json.put("latestVersionUnstable", type.latestVersionUnstable()).put("flexible", request.flexible.toString());
    ObjectNode advertised = json.putObject("advertised");
    for (var listener : type.listeners()) {
      api.toApiVersionForApiResponse(false, listener).ifPresent(range ->
          advertised.put(listener.name().toLowerCase(), new Range(range.minVersion(), range.maxVersion()).toString()));
    }
    json.put("clusterAction", api.clusterAction).put("forwardable", api.forwardable);
    json.set("requestHeader", byVersion(request.versions, version -> type.requestHeaderVersion((short) version)));
    json.set("responseHeader", byVersion(request.versions, version -> type.responseHeaderVersion((short) version)));
    json.set("request", request.toJson(request.fields));
    json.set("response", response.toJson(response.fields));
    Json.write(folder.resolve("apis/" + file + ".json"), json);

    List<ObjectNode> all = new ArrayList<>();
    for (Definition message : List.of(request, response)) {
      ObjectNode names = Json.NODES.objectNode().put("api", api.name).put("key", api.id);
      List<ObjectNode> samples = Golden.samples(message, names.put("kind", message == request ? "request" : "response"));
      all.addAll(samples);
      for (int version : framedVersions(message)) {
        var known = samples.stream().filter(one -> one.get("version").asInt() == version && !one.has("unknownTags"));
        frames.add(frame(type, message == request, known.reduce((first, last) -> last).orElseThrow()));
      }
    }
    Json.writeLines(folder.resolve("golden/" + file + ".jsonl"), all);
  }

  private static Set<Integer> framedVersions(Definition message) {
    return new TreeSet<>(List.of(message.versions.first(), message.versions.last()));
  }

  /** Maps ranges of API versions to the version of their header. */
  private static ObjectNode byVersion(Range versions, IntUnaryOperator headerOf) {
    ObjectNode json = Json.NODES.objectNode();
    int first = versions.first();
    for (int version : versions.all()) {
      if (version < versions.last() && headerOf.applyAsInt(version + 1) == headerOf.applyAsInt(first)) continue;
      json.put(new Range(first, version).toString(), headerOf.applyAsInt(first));
      first = version + 1;
    }
    return json;
  }

  /** Puts a size and a header before a sample. */
  private ObjectNode frame(ApiMessageType type, boolean isRequest, ObjectNode sample) throws Exception {
    short version = sample.get("version").shortValue();
    int headerVersion = isRequest ? type.requestHeaderVersion(version) : type.responseHeaderVersion(version);
    ObjectNode header = Json.NODES.objectNode();
    if (isRequest) header.put("requestApiKey", type.apiKey()).put("requestApiVersion", version);
    header.put("correlationId", 100_000 + frameCount);
    if (isRequest) header.put("clientId", frameCount % 5 == 0 ? null : "client-é");
    frameCount++;
    Definition definition = messages.get(isRequest ? "RequestHeader" : "ResponseHeader");
    String hex = Golden.encode(Golden.fromJson(definition, header, headerVersion), headerVersion) + sample.get("hex").asText();
    ObjectNode frame = sample.deepCopy().without(List.of("hex", "json"));
    frame.put("headerVersion", headerVersion).put("hex", String.format("%08x", hex.length() / 2) + hex);
    return frame.set("header", header);
  }

  private void writeHeaders() throws Exception {
    List<ObjectNode> samples = new ArrayList<>();
    for (String name : List.of("RequestHeader", "ResponseHeader")) {
      samples.addAll(Golden.samples(messages.get(name), Json.NODES.objectNode().put("kind", Definition.decapitalize(name))));
    }
    Json.writeLines(folder.resolve("golden/headers.jsonl"), samples);
  }

  private void writeErrors() throws Exception {
    ArrayNode all = Json.NODES.arrayNode();
    for (Errors error : Errors.values()) {
      Exception exception = error.exception();
      ObjectNode json = all.addObject().put("code", error.code()).put("name", error.name());
      json.put("retriable", exception instanceof RetriableException);
      if (exception instanceof InvalidMetadataException) json.put("refreshMetadata", true);
      json.put("exception", exception == null ? null : exception.getClass().getSimpleName());
    }
    Json.write(folder.resolve("errors.json"), all);
  }
}
