"""Generates chains of compatible schemas, and values at the edges of their types.

A chain starts with one field of a random type, and changes it once for each version. The chains of
a topic are the fields of one record. A type is a dict with a `kind`. A field keeps its `id`.
"""
import copy
import math
import struct

VERSIONS = 4


def bits(count):
    return [0, 1, -1, 2 ** (count - 1) - 1, -(2 ** (count - 1))]


def single(number):
    return struct.unpack('f', struct.pack('f', number))[0]


ODD = [math.inf, -math.inf, math.nan, -0.0]
LONGS = bits(64) + [2**53 + 1, -(2**53) - 1, 1767323045678]
TIMES = [0, 1, -1, 1767323045678, -62135596800000, 253402300799999]
EDGES = {
    'boolean': [True, False],
    'int': bits(32) + [2**24 + 1],
    'long': LONGS,
    'uint32': [0, 1, 2**32 - 1],
    'uint64': [0, 1, 2**63, 2**64 - 1],
    'float': [single(x) for x in [0.1, 1.5, 3.4028234e38, 1e-45, 16777216]] + ODD,
    'double': [0.1, 1.0, 5e-324, 1.7976931348623157e308, -1e21, 123456.789] + ODD,
    'string': ['', 'a', '5', 'null', 'grüß 😀', 'a,"b"\n\\c', '=1+1', ' {x} ', 'z' * 100],
    'bytes': [b'', b'a', b'\x00\xff\\x41"', bytes(range(120, 140))],
    'enum': ['A', 'B'],
    'date': [0, -1, 20455, -719162, 2932896],
    'time-millis': [0, 1, 86399999],
    'time-micros': [0, 1, 86399999999],
    'timestamp-millis': TIMES + [2**63 - 1, -(2**63)],
    'timestamp-micros': [time * 1000 + 1 for time in TIMES],
    'timestamp-nanos': bits(64) + [1767323045678901234, 1767323045678901000],
    'null': [None],
}
SCALARS = {
    'AVRO': [kind for kind in EDGES if kind not in ('uint32', 'uint64', 'null')] + ['decimal'] * 3,
    'PROTOBUF': ['boolean', 'int', 'long', 'uint32', 'uint64', 'float', 'double', 'string', 'bytes', 'enum', 'timestamp-nanos'],
    'JSON': ['boolean', 'long', 'double', 'string', 'enum'],
}
INTEGERS = ['boolean', 'int', 'long', 'uint32', 'uint64']
PROMOTIONS = {
    'AVRO': {'int': ['long', 'float', 'double'], 'long': ['float', 'double'], 'float': ['double'], 'string': ['bytes'], 'bytes': ['string']},
    'PROTOBUF': {**{kind: INTEGERS for kind in INTEGERS}, 'string': ['bytes'], 'bytes': ['string']},
    'JSON': {'long': ['double']},
}


class Topic:
    """The versions of a topic's schema. `names` has the last name of each field."""

    def __init__(self, random, format, chains):
        self.random, self.format, self.count = random, format, 0
        self.names, self.loose = {}, set()
        owns = [{'kind': 'record', 'fields': [self.field(0)]} for _ in range(chains)]
        self.versions = []
        for version in range(VERSIONS):
            for own in owns if version else []:
                self.change(own)
            fields = [field for own in owns for field in own['fields']]
            self.versions.append(copy.deepcopy({'kind': 'record', 'name': 'Row', 'fields': fields}))

    def detour(self, at):
        """Returns a version before the one at `at`. It gives a field the name that the next gives a new one."""
        old, new = (self.field(0, type={'kind': 'long'}, optional=True) for _ in range(2))
        renamed = {**new, 'alias': old['name']} if self.format == 'AVRO' else {**old, 'name': new['name']}
        detour = {**self.versions[at - 1], 'fields': [*self.versions[at - 1]['fields'], renamed]}
        for index, version in enumerate(self.versions):
            version['fields'] += [old, new] if index >= at else [old]
        return detour

    def next(self):
        self.count += 1
        return self.count

    def field(self, depth, **given):
        id = self.next()
        type = given.get('type') or self.type(depth)
        field = {'id': id, 'name': f'f{id}', 'type': type, 'optional': self.random.random() < 0.4, **given}
        self.names[id] = field['name']
        return field

    def type(self, depth, is_item=False):
        is_flat = is_item and self.format == 'PROTOBUF'
        nested = [] if depth > 2 else ['record'] if is_flat else ['record', 'list', 'map']
        kind = self.random.choice(nested if nested and self.random.random() < 0.35 else SCALARS[self.format])
        if is_item and self.format == 'AVRO' and self.random.random() < 0.05:
            kind = 'null'
        type = {'kind': kind, 'name': f'T{self.next()}'}
        if kind == 'record':
            type['fields'] = [self.field(depth + 1) for _ in range(self.random.randrange(self.format == 'JSON', 4))]
        if kind in ('list', 'map'):
            type['of'] = self.type(depth + 1, True)
        if kind == 'decimal':
            type['precision'], type['scale'] = self.random.choice([(4, 2), (9, 0), (18, 6), (19, 2), (38, 10), (64, 2), (76, 38)])
        return type

    def change(self, record):
        """Makes one change that the registry calls backward compatible."""
        choose, fields = self.random.choice, record['fields']
        what = choose(['add', 'remove', 'rename', 'reuse', 'optional', 'widen'] + ['promote'] * 4)
        if what == 'add' or not fields:
            return fields.append(self.field(2, optional=True))
        field = choose(fields)
        type = field['type']
        while 'of' in type:
            type = type['of']
        kind, is_direct = type['kind'], type is field['type']
        if kind == 'record' and self.random.random() < 0.7:
            return self.change(type)
        # An alias makes a reader take the old name's values for both fields.
        if field.get('pinned'):
            return
        if what == 'remove' and self.format != 'JSON':
            fields.remove(field)
        elif what in ('rename', 'reuse') and self.format != 'JSON':
            old, is_avro = field['name'], self.format == 'AVRO'
            field.update(name=f'g{self.next()}', alias=old, pinned=is_avro)
            self.names[field['id']] = field['name']
            if what == 'reuse' and is_direct and kind not in ('record', 'enum'):
                fields.append(self.field(2, name=old, type=copy.deepcopy(type), optional=True, pinned=is_avro))
                if 'or_boolean' in type:
                    self.loose.add(fields[-1]['id'])
        elif what == 'optional':
            field['optional'] = True
        elif what == 'widen' and self.format == 'PROTOBUF':
            if is_direct and kind in ('string', 'bytes', 'record'):
                field['type'] = {'kind': 'list', 'of': type}
        elif what == 'widen':
            if is_direct and kind in ('int', 'long', 'string', 'double', 'date'):
                type['or_boolean'] = True
                self.loose.add(field['id'])
        elif kind == 'decimal':
            more = choose([0, 2]) if type['precision'] < 30 else 0
            type.update(precision=type['precision'] + 3, scale=type['scale'] + more)
        elif kind in PROMOTIONS[self.format] and not type.get('or_boolean'):
            type['kind'] = choose(PROMOTIONS[self.format][kind])

    def value(self, type):
        """Returns a value. A decimal is its digits, and a time is its count."""
        choose, kind = self.random.choice, type['kind']
        if type.get('or_boolean') and self.random.random() < 0.3:
            return choose([True, False])
        if kind == 'record':
            is_absent = lambda field: field['optional'] and self.random.random() < 0.25
            return {field['name']: None if is_absent(field) else self.value(field['type']) for field in type['fields']}
        if kind == 'list':
            return [self.value(type['of']) for _ in range(choose([0, 1, 3]))]
        if kind == 'map':
            return {key: self.value(type['of']) for key in choose([[], ['k'], ['', 'é "k"', '__proto__']])}
        if kind == 'decimal':
            most = 10 ** type['precision'] - 1
            return choose([0, 1, -1, most, -most, 125 * 10 ** max(type['scale'] - 2, 0)])
        return choose([edge for edge in EDGES[kind] if self.format != 'JSON' or kind != 'double' or math.isfinite(edge)])
