// The files that a schema may import without a reference: Protobuf's own, Google's common types and
// Confluent's. Serializers do not register them. Only their declarations matter here.
import api from 'protobufjs/google/protobuf/api.json' with { type: 'json' }
import descriptor from 'protobufjs/google/protobuf/descriptor.json' with { type: 'json' }
import type from 'protobufjs/google/protobuf/type.json' with { type: 'json' }

/** The file that declares the options. */
export const DESCRIPTOR_PATH = 'google/protobuf/descriptor.proto'

/** A declaration in the JSON of protobufjs. */
interface Declaration {
  readonly values?: Record<string, number>
  readonly fields?: Record<string, { type: string; id: number; rule?: string }>
  readonly nested?: Record<string, Declaration>
}

function textOf(declarations: Declaration['nested'], label: string): string {
  const texts = Object.entries(declarations ?? {}).map(([name, { values, fields, nested }]) => {
    const symbols = Object.entries(values ?? {}).map(([symbol, id]) => `${symbol} = ${id};`)
    if (values !== undefined) return `enum ${name} { ${symbols.join('')} }`
    const members = Object.entries(fields ?? {}).map(([field, { type, id, rule = label }]) => {
      const snakeCase = field.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)
      return `${rule} ${type} ${snakeCase} = ${id};`
    })
    return `message ${name} { ${members.join('')} ${textOf(nested, label)} }`
  })
  return texts.join('\n')
}

const fromJson = (json: Declaration, label = ''): string =>
  textOf(json.nested?.['google']?.nested?.['protobuf']?.nested, label)

/** Declares a message whose fields are numbered from 1. */
const message = (name: string, fields: string): string =>
  `message ${name} { ${fields
    .split(', ')
    .map((field, at) => `${field} = ${at + 1};`)
    .join(' ')} }`

/** Declares an enum whose values are numbered from 0. */
const symbols = (name: string, values: string): string =>
  `enum ${name} { ${values
    .split(' ')
    .map((value, at) => `${value} = ${at};`)
    .join(' ')} }`

const int32s = (names: string): string => names.replace(/\w+/g, 'int32 $&')
const strings = (names: string): string => names.replace(/\w+/g, 'string $&')
const uses = (name: string): string => `import "google/protobuf/${name}.proto";`

const WRAPPED = ['Double', 'Float', 'Int64', 'UInt64', 'Int32', 'UInt32', 'Bool', 'String', 'Bytes']
const METAS = {
  file: 'File',
  message: 'Message',
  field: 'Field',
  enum: 'Enum',
  enum_value: 'EnumValue',
}

/** Declares the features of a language's code generator. */
const features = (language: string, number: number, fields: string, types: string): string =>
  `${uses('descriptor')} ${message(`${language}Features`, fields).slice(0, -1)} ${types} }
  extend google.protobuf.FeatureSet { ${language}Features ${language.toLowerCase()} = ${number}; }`

const FILES: Readonly<Record<string, string>> = {
  'google/protobuf/any': message('Any', 'string type_url, bytes value'),
  'google/protobuf/api': uses('type') + fromJson(api),
  'google/protobuf/cpp_features': features(
    'Cpp',
    1000,
    'bool legacy_closed_enum, StringType string_type, bool enum_name_uses_string_view',
    symbols('StringType', 'STRING_TYPE_UNKNOWN VIEW CORD STRING'),
  ),
  'google/protobuf/java_features': features(
    'Java',
    1001,
    'bool legacy_closed_enum, Utf8Validation utf8_validation, bool large_enum, ' +
      'bool use_old_outer_classname_default, NestInFileClass nest_in_file_class',
    symbols('Utf8Validation', 'UTF8_VALIDATION_UNKNOWN DEFAULT VERIFY') +
      symbols('NestInFileClass', 'NEST_IN_FILE_CLASS_UNKNOWN NO YES'),
  ),
  'google/protobuf/go_features': features(
    'Go',
    1002,
    'bool legacy_unmarshal_json_enum, APILevel api_level, StripEnumPrefix strip_enum_prefix',
    symbols('APILevel', 'API_LEVEL_UNSPECIFIED API_OPEN API_HYBRID API_OPAQUE') +
      symbols(
        'StripEnumPrefix',
        'UNSPECIFIED KEEP GENERATE_BOTH STRIP'.replace(/\w+/g, 'STRIP_ENUM_PREFIX_$&'),
      ),
  ),
  'google/protobuf/duration': message('Duration', 'int64 seconds, int32 nanos'),
  'google/protobuf/empty': 'message Empty {}',
  'google/protobuf/field_mask': message('FieldMask', 'repeated string paths'),
  'google/protobuf/source_context': message('SourceContext', 'string file_name'),
  'google/protobuf/struct': `${message('Struct', 'map<string,Value> fields')}
    message Value { oneof kind {
      NullValue null_value = 1; double number_value = 2; string string_value = 3;
      bool bool_value = 4; Struct struct_value = 5; ListValue list_value = 6; } }
    ${symbols('NullValue', 'NULL_VALUE')} ${message('ListValue', 'repeated Value values')}`,
  'google/protobuf/timestamp': message('Timestamp', 'int64 seconds, int32 nanos'),
  'google/protobuf/type': fromJson(type),
  'google/protobuf/wrappers': WRAPPED.map((name) =>
    message(`${name}Value`, `${name.toLowerCase()} value`),
  ).join(''),
  'google/type/calendar_period': symbols(
    'CalendarPeriod',
    'CALENDAR_PERIOD_UNSPECIFIED DAY WEEK FORTNIGHT MONTH QUARTER HALF YEAR',
  ),
  'google/type/color':
    uses('wrappers') +
    message('Color', 'float red, float green, float blue, google.protobuf.FloatValue alpha'),
  'google/type/date': message('Date', int32s('year, month, day')),
  'google/type/datetime': `${uses('duration')} message DateTime {
    int32 year = 1; int32 month = 2; int32 day = 3; int32 hours = 4; int32 minutes = 5;
    int32 seconds = 6; int32 nanos = 7;
    oneof time_offset { google.protobuf.Duration utc_offset = 8; TimeZone time_zone = 9; } }
    ${message('TimeZone', strings('id, version'))}`,
  'google/type/dayofweek': symbols(
    'DayOfWeek',
    'DAY_OF_WEEK_UNSPECIFIED MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY SUNDAY',
  ),
  'google/type/decimal': message('Decimal', 'string value'),
  'google/type/expr': message('Expr', strings('expression, title, description, location')),
  'google/type/fraction': message('Fraction', 'int64 numerator, int64 denominator'),
  'google/type/interval':
    uses('timestamp') +
    message('Interval', 'google.protobuf.Timestamp start_time, google.protobuf.Timestamp end_time'),
  'google/type/latlng': message('LatLng', 'double latitude, double longitude'),
  'google/type/localized_text': message('LocalizedText', strings('text, language_code')),
  'google/type/money': message('Money', 'string currency_code, int64 units, int32 nanos'),
  'google/type/month': symbols(
    'Month',
    'MONTH_UNSPECIFIED JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER ' +
      'NOVEMBER DECEMBER',
  ),
  'google/type/phone_number': `message PhoneNumber {
    ${message('ShortCode', strings('region_code, number'))}
    oneof kind { string e164_number = 1; ShortCode short_code = 2; } string extension = 3; }`,
  'google/type/postal_address': message(
    'PostalAddress',
    `int32 revision, ${strings('region_code, language_code, postal_code, sorting_code')}, ` +
      `${strings('administrative_area, locality, sublocality')}, ` +
      'repeated string address_lines, repeated string recipients, string organization',
  ),
  'google/type/quaternion': message('Quaternion', 'double x, double y, double z, double w'),
  'google/type/timeofday': message('TimeOfDay', int32s('hours, minutes, seconds, nanos')),
  'confluent/type/decimal': message('Decimal', 'bytes value, uint32 precision, int32 scale'),
  'confluent/type/variant': message('Variant', 'bytes metadata, bytes value'),
  'confluent/meta':
    uses('descriptor') +
    message('Meta', 'string doc, map<string,string> params, repeated string tags') +
    Object.entries(METAS)
      .map(([name, of]) => `extend google.protobuf.${of}Options { Meta ${name}_meta = 1088; }`)
      .join(''),
}

/** Returns the text of a well-known file, or null. */
export function wellKnown(path: string): string | null {
  if (path === DESCRIPTOR_PATH)
    return `package google.protobuf; ${fromJson(descriptor, 'optional')}`
  // Confluent's Python and Go clients have the decimal in the folder `types`.
  const name = path.replace('confluent/types/', 'confluent/type/').replace(/\.proto$/, '')
  if (!path.endsWith('.proto') || !Object.hasOwn(FILES, name)) return null
  const folder = name.endsWith('_features') ? 'pb' : name.slice(0, name.lastIndexOf('/'))
  return `syntax = "proto3"; package ${folder.replace('/', '.')}; ${FILES[name] ?? ''}`
}
