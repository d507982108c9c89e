"""Usage: driver.py URL STEPS. See ../clients.suite.ts for the steps and their results."""
import base64
import json
import sys

from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory


def order_class():
    file = descriptor_pb2.FileDescriptorProto(name="order.proto", package="shop", syntax="proto3")
    file.message_type.add(name="Order").field.add(name="n", number=1, type=5, label=1)
    added = descriptor_pool.Default().AddSerializedFile(file.SerializeToString())
    return message_factory.GetMessageClass(added.message_types_by_name["Order"])


Order = order_class()


def write_nested(client, step, context):
    pool = descriptor_pool.DescriptorPool()
    file = descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(step["descriptor"]))
    file.name = "nested.proto"
    pool.Add(file)
    message = message_factory.GetMessageClass(pool.FindMessageTypeByName(step["message"]))
    config = {"normalize.schemas": step["normalize"]}
    return ProtobufSerializer(message, client, config)(message(), context)


def read(client, step, context):
    data = bytes.fromhex(step["hex"])
    if step["format"] == "PROTOBUF":
        return ProtobufDeserializer(Order, {}, client)(data, context).n
    if step["format"] == "AVRO":
        return AvroDeserializer(client)(data, context)["n"]
    return JSONDeserializer(None, schema_registry_client=client)(data, context)["n"]


def write(client, step, context):
    if "descriptor" in step:
        return write_nested(client, step, context)
    if step["format"] == "PROTOBUF":
        return ProtobufSerializer(Order, client, {})(Order(n=step["n"]), context)
    if step["format"] == "AVRO":
        return AvroSerializer(client, step["schema"])({"n": step["n"]}, context)
    return JSONSerializer(step["schema"], client)({"n": step["n"]}, context)


def run(step):
    client = SchemaRegistryClient({"url": sys.argv[1]})
    context = SerializationContext(step["topic"], "value")
    if "hex" in step:
        return read(client, step, context)
    return {"hex": write(client, step, context).hex()}


print(json.dumps([run(step) for step in json.loads(sys.argv[2])]))
