"""Prints a type as a schema, and encodes and decodes values with libraries that are not ours.

Each function returns the schema's text, and a function from a value to its payload and the value
that the library reads from that payload.
"""
import io
import json
import os

import fastavro
import grpc_tools
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from grpc_tools import protoc


def mapped(type, value, convert):
    """Applies `convert` to every scalar."""
    if value is None:
        return None
    if type['kind'] == 'record':
        return {field['name']: mapped(field['type'], value.get(field['name']), convert) for field in type['fields']}
    if type['kind'] == 'list':
        return [mapped(type['of'], item, convert) for item in value]
    if type['kind'] == 'map':
        return {key: mapped(type['of'], item, convert) for key, item in value.items()}
    return convert(type['kind'], value)


def avro_type(type, is_logical):
    kind = type['kind']
    if kind == 'record':
        return {'type': kind, 'name': type['name'], 'fields': [avro_field(field, is_logical) for field in type['fields']]}
    if kind in ('list', 'map'):
        return {'type': 'array' if kind == 'list' else kind, 'items' if kind == 'list' else 'values': avro_type(type['of'], is_logical)}
    if kind == 'enum':
        return {'type': kind, 'name': type['name'], 'symbols': ['A', 'B']}
    base = {'decimal': 'bytes', 'date': 'int', 'time-millis': 'int'}.get(kind, 'long' if 'time' in kind else kind)
    sizes = {key: type[key] for key in ('precision', 'scale') if key in type}
    return {'type': base, 'logicalType': kind, **sizes} if is_logical and base != kind else base


def avro_field(field, is_logical):
    branches = ['null'] * field['optional'] + [avro_type(field['type'], is_logical)] + ['boolean'] * ('or_boolean' in field['type'])
    more = {**({'default': None} if field['optional'] else {}), **({'aliases': [field['alias']]} if 'alias' in field else {})}
    return {'name': field['name'], 'type': branches if len(branches) > 1 else branches[0], **more}


def avro(type, *_):
    # Python's times stop at microseconds and the year 9999, so fastavro gets the plain types.
    schema = fastavro.parse_schema(avro_type(type, False))
    to_wire = lambda kind, value: value.to_bytes(value.bit_length() // 8 + 1, 'big', signed=True) if kind == 'decimal' else value
    from_wire = lambda kind, value: int.from_bytes(value, 'big', signed=True) if kind == 'decimal' else value

    def code(value):
        out = io.BytesIO()
        fastavro.schemaless_writer(out, schema, mapped(type, value, to_wire))
        return out.getvalue(), mapped(type, fastavro.schemaless_reader(io.BytesIO(out.getvalue()), schema), from_wire)

    return json.dumps(avro_type(type, True)), code


def json_type(type):
    kind = type['kind']
    if kind == 'record':
        required = [field['name'] for field in type['fields'] if not field['optional']]
        properties = {field['name']: json_type(field['type']) for field in type['fields']}
        return {'type': 'object', 'properties': properties, 'required': required, 'additionalProperties': False}
    if kind in ('list', 'map'):
        return {'type': 'array', 'items': json_type(type['of'])} if kind == 'list' else {'type': 'object', 'additionalProperties': json_type(type['of'])}
    if kind == 'enum':
        return {'type': 'string', 'enum': ['A', 'B']}
    name = {'long': 'integer', 'double': 'number'}.get(kind, kind)
    return {'type': [name, 'boolean'] if 'or_boolean' in type else name}


def json_schema(type, *_):
    def present(value):
        if isinstance(value, dict):
            return {key: present(item) for key, item in value.items() if item is not None}
        return [present(item) for item in value] if isinstance(value, list) else value

    def code(value):
        payload = json.dumps(present(value)).encode()
        return payload, mapped(type, json.loads(payload), lambda _, scalar: scalar)

    return json.dumps(json_type(type)), code


PROTO_NAMES = {'boolean': 'bool', 'int': 'int32', 'long': 'int64', 'enum': 'Letter', 'timestamp-nanos': 'google.protobuf.Timestamp'}


def protobuf(type, work, messages):
    """`messages` keeps those of the topic's earlier versions, because removing one is incompatible."""

    def name_of(type):
        if type['kind'] != 'record':
            return PROTO_NAMES.get(type['kind'], type['kind'])
        messages[type['name']] = ''
        messages[type['name']] = ' '.join(f"{label(field)} {field['name']} = {field['id']};" for field in type['fields'])
        return type['name']

    def label(field):
        type = field['type']
        if 'of' in type:
            return f"repeated {name_of(type['of'])}" if type['kind'] == 'list' else f"map<string, {name_of(type['of'])}>"
        return 'optional ' * field['optional'] + name_of(type)

    name_of(type)
    text = 'syntax = "proto3"; import "google/protobuf/timestamp.proto";\n'
    text += ''.join(f'message {name} {{ {body} }}\n' for name, body in messages.items()) + 'enum Letter { A = 0; B = 1; }'
    with open(f'{work}/row.proto', 'w') as file:
        file.write(text)
    known = os.path.join(os.path.dirname(grpc_tools.__file__), '_proto')
    assert protoc.main(['', f'-I{work}', f'-I{known}', '--include_imports', f'-o{work}/row.set', 'row.proto']) == 0
    pool = descriptor_pool.DescriptorPool()
    with open(f'{work}/row.set', 'rb') as file:
        for each in descriptor_pb2.FileDescriptorSet.FromString(file.read()).file:
            pool.Add(each)
    Row = message_factory.GetMessageClass(pool.FindMessageTypeByName('Row'))
    to_wire = lambda kind, value: dict(zip(['seconds', 'nanos'], divmod(value, 10**9))) if kind == 'timestamp-nanos' else value

    def read(type, value):
        kind = type['kind']
        if kind == 'record':
            is_absent = lambda name: value.DESCRIPTOR.fields_by_name[name].has_presence and not value.HasField(name)
            return {f['name']: None if is_absent(f['name']) else read(f['type'], getattr(value, f['name'])) for f in type['fields']}
        if kind in ('list', 'map'):
            return [read(type['of'], item) for item in value] if kind == 'list' else {key: read(type['of'], value[key]) for key in value}
        return value.seconds * 10**9 + value.nanos if kind == 'timestamp-nanos' else 'AB'[value] if kind == 'enum' else value

    def code(value):
        payload = Row(**mapped(type, value, to_wire)).SerializeToString(deterministic=True)
        return b'\0' + payload, read(type, Row.FromString(payload))

    return text, code


FORMATS = {'AVRO': avro, 'PROTOBUF': protobuf, 'JSON': json_schema}
