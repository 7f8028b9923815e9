/**
 * The files in `google/type/` and `confluent/`, which a schema may import without a reference, because Confluent's
 * serializers register no references for them. The texts have only the names, numbers and types of the fields.
 */

/** The fields are numbered from 1. */
function message(name: string, ...fields: readonly string[]): string {
  return `message ${name} { ${fields.map((field, index) => `${field} = ${index + 1};`).join(' ')} }`
}

/** The values are numbered from 0. */
function enumeration(name: string, values: string): string {
  const numbered = values.split(' ').map((value, index) => `${value} = ${index};`)
  return `enum ${name} { ${numbered.join(' ')} }`
}

function typed(type: string, names: string): string[] {
  return names.split(' ').map((name) => `${type} ${name}`)
}

function importing(name: string): string {
  return `import "google/protobuf/${name}.proto";`
}

const GOOGLE_TYPE: Readonly<Record<string, string>> = {
  calendar_period: enumeration(
    'CalendarPeriod',
    'CALENDAR_PERIOD_UNSPECIFIED DAY WEEK FORTNIGHT MONTH QUARTER HALF YEAR',
  ),
  color:
    importing('wrappers') + message('Color', ...typed('float', 'red green blue'), 'google.protobuf.FloatValue alpha'),
  date: message('Date', ...typed('int32', 'year month day')),
  datetime: `${importing('duration')} ${message('TimeZone', 'string id', 'string version')}
    message DateTime {
      int32 year = 1; int32 month = 2; int32 day = 3; int32 hours = 4; int32 minutes = 5; int32 seconds = 6; int32 nanos = 7;
      oneof time_offset { google.protobuf.Duration utc_offset = 8; TimeZone time_zone = 9; }
    }`,
  dayofweek: enumeration(
    'DayOfWeek',
    'DAY_OF_WEEK_UNSPECIFIED MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY SUNDAY',
  ),
  decimal: message('Decimal', 'string value'),
  expr: message('Expr', ...typed('string', 'expression title description location')),
  fraction: message('Fraction', ...typed('int64', 'numerator denominator')),
  interval: importing('timestamp') + message('Interval', ...typed('google.protobuf.Timestamp', 'start_time end_time')),
  latlng: message('LatLng', ...typed('double', 'latitude longitude')),
  localized_text: message('LocalizedText', ...typed('string', 'text language_code')),
  money: message('Money', 'string currency_code', 'int64 units', 'int32 nanos'),
  month: enumeration(
    'Month',
    'MONTH_UNSPECIFIED JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER NOVEMBER DECEMBER',
  ),
  phone_number: `message PhoneNumber {
      ${message('ShortCode', ...typed('string', 'region_code number'))}
      oneof kind { string e164_number = 1; ShortCode short_code = 2; }
      string extension = 3;
    }`,
  postal_address: message(
    'PostalAddress',
    'int32 revision',
    ...typed('string', 'region_code language_code postal_code sorting_code administrative_area locality sublocality'),
    ...typed('repeated string', 'address_lines recipients'),
    'string organization',
  ),
  quaternion: message('Quaternion', ...typed('double', 'x y z w')),
  timeofday: message('TimeOfDay', ...typed('int32', 'hours minutes seconds nanos')),
}

const DECIMAL = `package confluent.type; ${message('Decimal', 'bytes value', 'uint32 precision', 'int32 scale')}`

const META = `package confluent; ${importing('descriptor')}
  ${message('Meta', 'string doc', 'map<string, string> params', 'repeated string tags', 'repeated Rule rules')}
  ${message('Rule', ...typed('string', 'name doc expr sql'))}
  extend google.protobuf.FileOptions { Meta file_meta = 1088; }
  extend google.protobuf.MessageOptions { Meta message_meta = 1088; }
  extend google.protobuf.FieldOptions { Meta field_meta = 1088; }
  extend google.protobuf.EnumOptions { Meta enum_meta = 1088; }
  extend google.protobuf.EnumValueOptions { Meta enum_value_meta = 1088; }`

const TEXTS: ReadonlyMap<string, string> = new Map([
  ...Object.entries(GOOGLE_TYPE).map(
    ([name, text]) => [`google/type/${name}.proto`, `package google.type; ${text}`] as const,
  ),
  ['confluent/type/decimal.proto', DECIMAL],
  // The name that older versions of the Python client use.
  ['confluent/types/decimal.proto', 'import public "confluent/type/decimal.proto";'],
  ['confluent/meta.proto', META],
  ['confluent/type/variant.proto', `package confluent.type; ${message('Variant', 'bytes metadata', 'bytes value')}`],
])

/** The text of a file in `google/type/` or `confluent/`. Null for other files. */
export function wellKnownText(file: string): string | null {
  const text = TEXTS.get(file)
  return text === undefined ? null : `syntax = "proto3"; ${text}`
}
