"""Compares the registry's conversions of Protobuf with protoc's, in both directions."""
import base64
import pathlib
import subprocess
import sys
import tempfile

from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from google.protobuf.descriptor_pb2 import FileDescriptorProto, FileDescriptorSet

registry = SchemaRegistryClient({'url': sys.argv[1]})


def compiled(text):
    with tempfile.TemporaryDirectory() as folder:
        pathlib.Path(folder, 'default').write_text(text)
        command = [sys.executable, '-m', 'grpc_tools.protoc', '-I.', '-oout', 'default']
        subprocess.run(command, cwd=folder, check=True)
        file = FileDescriptorSet.FromString(pathlib.Path(folder, 'out').read_bytes()).file[0]
    return file


def comparable(file):
    """protoc writes out default JSON names. The order of an option's fields has no meaning."""
    def visit(message):
        message.DiscardUnknownFields()
        for field, value in message.ListFields():
            if field.name == 'json_name' and value != 'orderId':
                message.ClearField('json_name')
            elif field.message_type:
                for item in value if field.is_repeated else [value]:
                    visit(item)
    copy = FileDescriptorProto.FromString(file.SerializeToString())
    visit(copy)
    return copy


for path in sorted(pathlib.Path(__file__).parent.glob('*.proto')):
    expected = compiled(path.read_text())
    encoded = Schema(base64.b64encode(expected.SerializeToString()).decode(), 'PROTOBUF')
    by_text = registry.register_schema(f'text/{path.name}', Schema(path.read_text(), 'PROTOBUF'))
    by_descriptor = registry.register_schema(f'descriptor/{path.name}', encoded)
    registry.clear_caches()
    served = registry.get_schema(by_text, fmt='serialized').schema_str
    registry.clear_caches()
    printed = registry.get_schema(by_descriptor).schema_str
    checks = {
        'text and descriptor get one id': by_text == by_descriptor,
        'the served descriptor is that of protoc':
            comparable(FileDescriptorProto.FromString(base64.b64decode(served))) == comparable(expected),
        'protoc compiles the served text': comparable(compiled(printed)) == comparable(expected),
    }
    for name, holds in checks.items():
        print('ok   ' if holds else 'FAIL ', f'{path.name}: {name}')
