"""Writes and reads records with Confluent's package for Python: schemas.py URL, where URL is that of the registry.

The input and the output are those of tests/compat/schemas/foreign-programs.ts.
"""

import base64
import json
import sys

from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory, timestamp_pb2

client = SchemaRegistryClient({"url": sys.argv[1]})
given = json.load(sys.stdin)
NAMES = {"subject.name.strategy.type": "TOPIC"}


def message_class(one):
    pool = descriptor_pool.DescriptorPool()
    pool.AddSerializedFile(timestamp_pb2.DESCRIPTOR.serialized_pb)
    for file in [*one["imports"], {**one, "name": "main.proto"}]:
        descriptor = descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(file["descriptor"]))
        descriptor.name = file["name"]
        pool.Add(descriptor)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName(one["message"]))


def schema_of(one):
    """For Avro and JSON. The Protobuf serializer registers the imports itself."""
    references = []
    for file in one["imports"]:
        subject = f"{one['topic']}.{file['name']}"
        client.register_schema(subject, Schema(file["text"], one["type"]))
        references.append(SchemaReference(file["name"], subject, 1))
    return Schema(one["schema"], one["type"], references) if references else one["schema"]


def written(one):
    conf = dict(NAMES)
    if one["inHeaders"]:
        conf["schema.id.serializer"] = header_schema_id_serializer
    value = one["value"]
    if one["type"] == "AVRO":
        serializer = AvroSerializer(client, schema_of(one), conf=conf)
    elif one["type"] == "JSON":
        serializer = JSONSerializer(schema_of(one), client, conf=conf)
    else:
        kind = message_class(one)
        serializer = ProtobufSerializer(kind, client, conf)
        value = json_format.ParseDict(value, kind())
    context = SerializationContext(one["topic"], MessageField.VALUE, [])
    data = serializer(value, context)
    header = dict(context.headers).get("__value_schema_id")
    return {"bytes": data.hex(), "header": None if header is None else header.hex()}


def read_value(one):
    headers = [] if one["header"] is None else [("__value_schema_id", bytes.fromhex(one["header"]))]
    context = SerializationContext(one["topic"], MessageField.VALUE, headers)
    data = bytes.fromhex(one["bytes"])
    if one["type"] == "AVRO":
        return AvroDeserializer(client, conf=dict(NAMES))(data, context)
    if one["type"] == "JSON":
        return JSONDeserializer(schema_of(one), schema_registry_client=client, conf=dict(NAMES))(data, context)
    message = ProtobufDeserializer(message_class(one), dict(NAMES), client)(data, context)
    return json_format.MessageToDict(message)


output = {"written": [written(one) for one in given["write"]], "read": [read_value(one) for one in given["read"]]}
json.dump(output, sys.stdout)
