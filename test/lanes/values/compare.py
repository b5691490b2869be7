"""Compares what a reader shows with the decoded value, by the rules of docs/guides/iceberg.md."""
import base64
import datetime
import json
import math
import re
from decimal import Decimal
from fractions import Fraction

from chains import single

UNITS = {'millis': 10**3, 'micros': 10**6, 'nanos': 10**9}
TIME = re.compile(r'(?:(\d{4})-(\d\d)-(\d\d))?[T ]?(?:(\d\d):(\d\d):(\d\d)(\.\d+)?)?(?:Z|\+00(?::00)?)?')


class Mismatch(Exception):
    pass


def expect(is_right, path, value, got):
    if not is_right:
        raise Mismatch(f'{path} is {got!r:.300}, but was {value!r:.300}')


def seconds_of(text):
    *date, hours, minutes, seconds, fraction = TIME.fullmatch(text).groups()
    days = (datetime.date(*map(int, date)) - datetime.date(1970, 1, 1)).days if date[0] else 0
    return days * 86400 + int(hours or 0) * 3600 + int(minutes or 0) * 60 + int(seconds or 0) + Fraction(fraction or 0)


def number_of(got):
    """Returns a float for NaN and the infinities, and otherwise the exact number."""
    number = Decimal({'true': 1, 'false': 0}.get(got, got) if isinstance(got, str) else got)
    return Fraction(number) if number.is_finite() else float(number)


def item_of(type):
    return item_of(type['of']) if 'of' in type else type


def sql_bytes(text):
    return re.sub(rb'\\x(..)', lambda match: bytes.fromhex(match[1].decode()), text.encode())


class Reader:
    """`style` is `typed` for Arrow, `text` for the text formats of a query, or `http`.

    pyiceberg shows a null list of structs as an empty one, and does not match the fields of a struct
    inside two lists or maps by their ids. DuckDB checks those places in the same files.
    """

    def __init__(self, topic, style, is_joined, is_pyiceberg=False):
        self.topic, self.style, self.is_joined, self.is_pyiceberg = topic, style, is_joined, is_pyiceberg

    def record(self, type, value, got, path):
        left = {name: item for name, item in got.items() if item is not None and name != '_empty'}
        for field in type['fields']:
            name = field['name'] if self.style == 'http' else self.topic.names[field['id']]
            own = {key: left.pop(key) for key in list(left) if key == name or key.startswith(f'{name}__')}
            self.field(field, value[field['name']], name, own, f'{path}.{name}')
        expect(not left or (self.is_pyiceberg and all(item == [] for item in left.values())), path, 'without these fields', left)

    def field(self, field, value, name, own, path):
        """`own` has the columns of the field that are not null."""
        if self.is_pyiceberg:
            filled = {key: item for key, item in own.items() if item != []}
            own = filled if filled or value is None else dict(list(own.items())[:1])
        # A query keeps the column of a type beside the joined one if joining changes its digits.
        kept = [key for key in own if key != name and not key.endswith('__exact')]
        if self.is_joined and name in own and len(kept) == 1 and isinstance(value, (int, float)):
            expect(value != value or math.isclose(number_of(own[name]), value, rel_tol=1e-15, abs_tol=1e-18), path, value, own)
            own = {name: own[kept[0]]}
        columns = {key.removesuffix('__exact') for key in own}
        expect(len(columns) == (value is not None), path, value, own)
        if value is None:
            return
        [column] = columns
        expect(column == name or not self.is_joined, path, 'to have its plain name', own)
        got, type = own.get(column), field['type']
        if field['id'] in self.topic.loose and self.style != 'http':
            if isinstance(got, dict):
                branches = {f'{name}__{key}': item for key, item in got.items() if item is not None}
                return Reader(self.topic, self.style, False).field({**field, 'id': 0}, value, name, branches, path)
            if self.topic.format == 'JSON' and column in (name, f'{name}__json') and isinstance(got, str):
                got = json.loads(got, parse_float=Decimal)
        self.value(type, value, got, own.get(f'{column}__exact'), path)

    def value(self, type, value, got, exact, path):
        kind = type['kind']
        if self.is_pyiceberg and 'of' in type.get('of', {}) and item_of(type)['kind'] == 'record':
            return
        if self.style == 'http' and 'or_boolean' in type and isinstance(got, dict):
            [got] = got.values()
        if isinstance(got, list) and kind not in ('list', 'map'):
            expect(len(got) == 1, path, value, got)
            got = got[0]
        if kind == 'record':
            expect(isinstance(got, dict), path, value, got)
            self.record(type, value, got, path)
        elif kind in ('list', 'map'):
            items = lambda some: dict(enumerate(some) if kind == 'list' else some)
            value, got, exact = items(value), items(got), items(exact or [])
            expect(got.keys() == value.keys(), path, value, got)
            for key in value:
                self.value(type['of'], value[key], got[key], exact.get(key), f'{path}[{key!r}]')
        elif value is None or (got is None and exact is None):
            expect(got is value, path, value, got)
        else:
            expect(self.scalar(type, value, got, exact), path, value, (got, exact))

    def scalar(self, type, value, got, exact):
        kind = type['kind']
        if isinstance(value, (str, bytes)):
            data = value.encode() if isinstance(value, str) else value
            if self.style == 'http':
                return got == (value if isinstance(value, str) else base64.b64encode(value).decode())
            return got == value or (sql_bytes(got) if self.style == 'text' else got) == data
        if kind == 'date' and not isinstance(value, bool):
            return (seconds_of(got) / 86400 if isinstance(got, str) else got) == value
        if kind.startswith('time'):
            return self.time(value, UNITS[kind.split('-')[1]], got, exact)
        number = Fraction(value, 10 ** type['scale']) if kind == 'decimal' else number_of(value)
        if exact is not None:
            is_near = abs(number) >= 10**20 if got is None else abs(number_of(got) - number) <= max(abs(number) / 2**52, 1e-18)
            return number_of(exact) == number and is_near
        if isinstance(value, float):
            # Text has the shortest digits that give the same float.
            shown = float(number_of(got))
            return shown == value or (shown != shown and value != value) or (kind == 'float' and not isinstance(got, float) and single(shown) == value)
        # A double that is printed with 17 digits stands for an integer.
        return number_of(got) == number or (self.style == 'text' and kind == 'long' and float(number_of(got)) == value and not isinstance(got, int))

    def time(self, value, unit, got, exact):
        count = lambda shown, unit: seconds_of(shown) * unit if isinstance(shown, str) and ':' in shown else int(shown)
        if self.style == 'http':
            return count(got, unit) == value
        micros = max(-(2**63) + 1, min(math.floor(Fraction(value * 10**6, unit)), 2**63 - 1))
        shown = {'infinity': 2**63 - 1, '-infinity': -(2**63) + 1}.get(got, got)
        is_whole = micros * unit == value * 10**6
        return count(shown, 10**6) == micros and (exact is None if is_whole else exact is not None and count(exact, unit) == value)
