"""Passes values through Confluent's serializers, with the id in the payload and in a header."""
import json
import sys

from confluent_kafka.schema_registry import SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.rpc.error_details_pb2 import BadRequest

AVRO = json.dumps({'type': 'record', 'name': 'a.User', 'fields': [{'name': 'n', 'type': 'long'}]})
JSON = json.dumps({'title': 'User', 'type': 'object', 'properties': {'n': {'type': 'integer'}}})


def client():
    """Each client has an empty cache, so every lookup reaches the registry."""
    return SchemaRegistryClient({'url': sys.argv[1]})


FORMATS = {
    'avro': ({'n': 2**62}, lambda conf: AvroSerializer(client(), AVRO, conf=conf),
             lambda: AvroDeserializer(client())),
    'json': ({'n': 1}, lambda conf: JSONSerializer(JSON, client(), conf=conf),
             lambda: JSONDeserializer(None, schema_registry_client=client())),
    'protobuf': (BadRequest(field_violations=[{'field': 'n'}]),
                 lambda conf: ProtobufSerializer(BadRequest, client(), conf),
                 lambda: ProtobufDeserializer(BadRequest, {}, client())),
}
WAYS = {
    'registers': {},
    'looks up': {'auto.register.schemas': False},
    'uses the latest version': {'auto.register.schemas': False, 'use.latest.version': True},
    'sends a GUID': {'schema.id.serializer': header_schema_id_serializer},
}

for name, (value, serializer, deserializer) in FORMATS.items():
    for way, conf in WAYS.items():
        context = SerializationContext(name, MessageField.VALUE, [])
        result = deserializer()(serializer(dict(conf))(value, context), context)
        print('ok   ' if result == value else 'FAIL ', f'the {name} serializer {way}')
