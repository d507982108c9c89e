"""Usage: values.py URL STEPS. See ../values.suite.ts for the steps and their results."""
import datetime
import decimal
import json
import sys

from confluent_kafka.schema_registry import SchemaRegistryClient, topic_record_subject_name_strategy
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory

PARSERS = {
    "$date": datetime.date.fromisoformat,
    "$instant": lambda text: datetime.datetime.fromisoformat(text.replace("Z", "+00:00")).astimezone(),
    "$decimal": decimal.Decimal,
    "$bytes": bytes.fromhex,
    "$long": int,
}
client = SchemaRegistryClient({"url": sys.argv[1]})
CONFIG = {"subject.name.strategy": topic_record_subject_name_strategy}


def native(json_object):
    tag = next(iter(json_object), None)
    return PARSERS[tag](json_object[tag]) if tag in PARSERS else json_object


def run_protobuf(step, context):
    pool = descriptor_pool.DescriptorPool()
    with open(step["descriptors"], "rb") as file:
        for one in descriptor_pb2.FileDescriptorSet.FromString(file.read()).file:
            pool.Add(one)
    message = message_factory.GetMessageClass(pool.FindMessageTypeByName(step["message"]))
    value = json_format.Parse(step["json"], message(), descriptor_pool=pool)
    if "hex" in step:
        read = ProtobufDeserializer(message, {})(bytes.fromhex(step["hex"]), context)
        return json_format.MessageToDict(read, descriptor_pool=pool) == json_format.MessageToDict(value, descriptor_pool=pool)
    return ProtobufSerializer(message, client, dict(CONFIG))(value, context).hex()


def run(step):
    context = SerializationContext(step["topic"], "value")
    if step["format"] == "PROTOBUF":
        return run_protobuf(step, context)
    is_avro = step["format"] == "AVRO"
    if "hex" in step:
        reader = AvroDeserializer(client) if is_avro else JSONDeserializer(None, schema_registry_client=client)
        return reader(bytes.fromhex(step["hex"]), context) == step["value"]
    if is_avro:
        return AvroSerializer(client, step["schema"], conf=dict(CONFIG))(step["value"], context).hex()
    return JSONSerializer(step["schema"], client, conf=dict(CONFIG))(step["value"], context).hex()


print(json.dumps([run(step) for step in json.loads(sys.argv[2], object_hook=native)]))
