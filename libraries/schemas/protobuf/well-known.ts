/**
 * The files that a schema may import without a reference. They declare the names and numbers of the
 * standard types, and of `descriptor.proto` only the parts that are used here.
 */

const wrappers = Object.entries({
  ...{ Double: 'double', Float: 'float', Int64: 'int64', UInt64: 'uint64', Int32: 'int32' },
  ...{ UInt32: 'uint32', Bool: 'bool', String: 'string', Bytes: 'bytes' },
}).map(([name, type]) => message(`${name}Value`, `${type} value`))

/** Numbers the fields from 1. */
function message(name: string, fields: string): string {
  const lines = fields.split(',').map((field, at) => `${field} = ${at + 1};`)
  return `message ${name} { ${lines.join(' ')} }`
}

function enumOf(name: string, values: string): string {
  const lines = values.split(' ').map((value, at) => `${value} = ${at};`)
  return `enum ${name} { ${lines.join(' ')} }`
}

const options = (name: string, fields: string) =>
  `message ${name}Options { ${fields} extensions 1000 to max; }`

const DESCRIPTOR = `
message FileDescriptorProto {
  string name = 1; string package = 2; repeated string dependency = 3;
  repeated DescriptorProto message_type = 4; repeated EnumDescriptorProto enum_type = 5;
  repeated ServiceDescriptorProto service = 6; repeated FieldDescriptorProto extension = 7;
  bytes options = 8; repeated int32 public_dependency = 10; repeated int32 weak_dependency = 11;
  string syntax = 12; int32 edition = 14; }
message Range { int32 start = 1; int32 end = 2; }
message DescriptorProto {
  string name = 1; repeated FieldDescriptorProto field = 2;
  repeated DescriptorProto nested_type = 3; repeated EnumDescriptorProto enum_type = 4;
  repeated Range extension_range = 5; repeated FieldDescriptorProto extension = 6;
  bytes options = 7; repeated OneofDescriptorProto oneof_decl = 8;
  repeated Range reserved_range = 9; repeated string reserved_name = 10; }
message FieldDescriptorProto {
  string name = 1; string extendee = 2; int32 number = 3; int32 label = 4; int32 type = 5;
  string type_name = 6; string default_value = 7; bytes options = 8; int32 oneof_index = 9;
  string json_name = 10; bool proto3_optional = 17; }
${message('OneofDescriptorProto', 'string name, bytes options')}
message EnumDescriptorProto {
  string name = 1; repeated EnumValueDescriptorProto value = 2; bytes options = 3;
  repeated Range reserved_range = 4; repeated string reserved_name = 5; }
${message('EnumValueDescriptorProto', 'string name, int32 number, bytes options')}
message ServiceDescriptorProto {
  string name = 1; repeated MethodDescriptorProto method = 2; bytes options = 3; }
message MethodDescriptorProto {
  string name = 1; string input_type = 2; string output_type = 3; bytes options = 4;
  bool client_streaming = 5; bool server_streaming = 6; }
${options(
  'File',
  `string java_package = 1; string java_outer_classname = 8; OptimizeMode optimize_for = 9;
  bool java_multiple_files = 10; string go_package = 11; bool cc_generic_services = 16;
  bool java_generic_services = 17; bool py_generic_services = 18;
  bool java_generate_equals_and_hash = 20; bool deprecated = 23; bool java_string_check_utf8 = 27;
  bool cc_enable_arenas = 31; string objc_class_prefix = 36; string csharp_namespace = 37;
  string swift_prefix = 39; string php_class_prefix = 40; string php_namespace = 41;
  string php_metadata_namespace = 44; string ruby_package = 45; FeatureSet features = 50;
  ${enumOf('OptimizeMode', 'UNKNOWN SPEED CODE_SIZE LITE_RUNTIME')}`,
)}
${options(
  'Message',
  `bool message_set_wire_format = 1; bool no_standard_descriptor_accessor = 2;
  bool deprecated = 3; bool map_entry = 7; FeatureSet features = 12;`,
)}
${options(
  'Field',
  `CType ctype = 1; bool packed = 2; bool deprecated = 3; bool lazy = 5; JSType jstype = 6;
  bool weak = 10; bool debug_redact = 16; FeatureSet features = 21;
  ${enumOf('CType', 'STRING CORD STRING_PIECE')}
  ${enumOf('JSType', 'JS_NORMAL JS_STRING JS_NUMBER')}`,
)}
${options('Oneof', 'FeatureSet features = 1;')}
${options('Enum', 'bool allow_alias = 2; bool deprecated = 3; FeatureSet features = 7;')}
${options('EnumValue', 'bool deprecated = 1; FeatureSet features = 2; bool debug_redact = 3;')}
${options('Service', 'bool deprecated = 33; FeatureSet features = 34;')}
${options(
  'Method',
  `bool deprecated = 33; Level idempotency_level = 34; FeatureSet features = 35;
  ${enumOf('Level', 'IDEMPOTENCY_UNKNOWN NO_SIDE_EFFECTS IDEMPOTENT')}`,
)}
${options('ExtensionRange', '')}
message FeatureSet {
  Presence field_presence = 1; EnumType enum_type = 2; Repeated repeated_field_encoding = 3;
  Utf8 utf8_validation = 4; Encoding message_encoding = 5; Json json_format = 6;
  ${enumOf('Presence', 'P EXPLICIT IMPLICIT LEGACY_REQUIRED')}
  ${enumOf('EnumType', 'T OPEN CLOSED')} ${enumOf('Repeated', 'R PACKED EXPANDED')}
  ${enumOf('Utf8', 'U U1 VERIFY NONE')} ${enumOf('Encoding', 'E LENGTH_PREFIXED DELIMITED')}
  ${enumOf('Json', 'J ALLOW LEGACY_BEST_EFFORT')} }`

const META = `import "google/protobuf/descriptor.proto";
message Meta { string doc = 1; map<string, string> params = 2; repeated string tags = 3; }
${Object.entries({ File: 'file', Message: 'message', Field: 'field', Enum: 'enum' })
  .concat([['EnumValue', 'enum_value']])
  .map(([type, name]) => `extend google.protobuf.${type}Options { Meta ${name}_meta = 1088; }`)
  .join('\n')}`

const FIELD_KINDS =
  'UNKNOWN DOUBLE FLOAT INT64 UINT64 INT32 FIXED64 FIXED32 BOOL STRING GROUP MESSAGE BYTES ' +
  'UINT32 ENUM SFIXED32 SFIXED64 SINT32 SINT64'
const CARDINALITIES = 'UNKNOWN OPTIONAL REQUIRED REPEATED'

const FILES: Readonly<Record<string, string>> = {
  'google/protobuf/any': message('Any', 'string type_url, bytes value'),
  'google/protobuf/api': `import "google/protobuf/type.proto";
    message Api { string name = 1; repeated Method methods = 2; repeated Option options = 3;
      string version = 4; SourceContext source_context = 5; repeated Mixin mixins = 6;
      Syntax syntax = 7; }
    message Method { string name = 1; string request_type_url = 2; bool request_streaming = 3;
      string response_type_url = 4; bool response_streaming = 5; repeated Option options = 6;
      Syntax syntax = 7; }
    ${message('Mixin', 'string name, string root')}`,
  'google/protobuf/type': `import "google/protobuf/any.proto";
    import "google/protobuf/source_context.proto";
    message Type { string name = 1; repeated Field fields = 2; repeated string oneofs = 3;
      repeated Option options = 4; SourceContext source_context = 5; Syntax syntax = 6; }
    message Field { Kind kind = 1; Cardinality cardinality = 2; int32 number = 3; string name = 4;
      string type_url = 6; int32 oneof_index = 7; bool packed = 8; repeated Option options = 9;
      string json_name = 10; string default_value = 11;
      ${enumOf('Kind', FIELD_KINDS.replace(/\w+/g, 'TYPE_$&'))}
      ${enumOf('Cardinality', CARDINALITIES.replace(/\w+/g, 'CARDINALITY_$&'))} }
    message Enum { string name = 1; repeated EnumValue enumvalue = 2; repeated Option options = 3;
      SourceContext source_context = 4; Syntax syntax = 5; }
    ${message('EnumValue', 'string name, int32 number, repeated Option options')}
    ${message('Option', 'string name, Any value')}
    ${enumOf('Syntax', 'SYNTAX_PROTO2 SYNTAX_PROTO3 SYNTAX_EDITIONS')}`,
  'google/protobuf/duration': message('Duration', 'int64 seconds, int32 nanos'),
  'google/protobuf/empty': 'message Empty {}',
  'google/protobuf/field_mask': message('FieldMask', 'repeated string paths'),
  'google/protobuf/source_context': message('SourceContext', 'string file_name'),
  'google/protobuf/struct': `message Struct { map<string, Value> fields = 1; }
    message Value { oneof kind { NullValue null_value = 1; double number_value = 2;
      string string_value = 3; bool bool_value = 4; Struct struct_value = 5;
      ListValue list_value = 6; } }
    ${enumOf('NullValue', 'NULL_VALUE')} ${message('ListValue', 'repeated Value values')}`,
  'google/protobuf/timestamp': message('Timestamp', 'int64 seconds, int32 nanos'),
  'google/protobuf/wrappers': wrappers.join('\n'),
  'google/type/calendar_period': enumOf(
    'CalendarPeriod',
    'CALENDAR_PERIOD_UNSPECIFIED DAY WEEK FORTNIGHT MONTH QUARTER HALF YEAR',
  ),
  'google/type/color': `import "google/protobuf/wrappers.proto";
    ${message('Color', 'float red, float green, float blue, google.protobuf.FloatValue alpha')}`,
  'google/type/date': message('Date', 'int32 year, int32 month, int32 day'),
  'google/type/datetime': `import "google/protobuf/duration.proto";
    message DateTime { int32 year = 1; int32 month = 2; int32 day = 3; int32 hours = 4;
      int32 minutes = 5; int32 seconds = 6; int32 nanos = 7;
      oneof time_offset { google.protobuf.Duration utc_offset = 8; TimeZone time_zone = 9; } }
    ${message('TimeZone', 'string id, string version')}`,
  'google/type/dayofweek': enumOf(
    'DayOfWeek',
    'DAY_OF_WEEK_UNSPECIFIED MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY SUNDAY',
  ),
  'google/type/decimal': message('Decimal', 'string value'),
  'google/type/expr': message(
    'Expr',
    'string expression, string title, string description, string location',
  ),
  'google/type/fraction': message('Fraction', 'int64 numerator, int64 denominator'),
  'google/type/interval': `import "google/protobuf/timestamp.proto"; message Interval {
    google.protobuf.Timestamp start_time = 1; google.protobuf.Timestamp end_time = 2; }`,
  'google/type/latlng': message('LatLng', 'double latitude, double longitude'),
  'google/type/money': message('Money', 'string currency_code, int64 units, int32 nanos'),
  'google/type/month': enumOf(
    'Month',
    'MONTH_UNSPECIFIED JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER ' +
      'NOVEMBER DECEMBER',
  ),
  'google/type/phone_number': `message PhoneNumber {
    ${message('ShortCode', 'string region_code, string number')}
    oneof kind { string e164_number = 1; ShortCode short_code = 2; } string extension = 3; }`,
  'google/type/postal_address': message(
    'PostalAddress',
    'int32 revision, string region_code, string language_code, string postal_code, ' +
      'string sorting_code, string administrative_area, string locality, string sublocality, ' +
      'repeated string address_lines, repeated string recipients, string organization',
  ),
  'google/type/quaternion': message('Quaternion', 'double x, double y, double z, double w'),
  'google/type/timeofday': message(
    'TimeOfDay',
    'int32 hours, int32 minutes, int32 seconds, int32 nanos',
  ),
  'confluent/meta': META,
  'confluent/type/decimal': message('Decimal', 'bytes value, uint32 precision, int32 scale'),
}

export const DESCRIPTOR_PATH = 'google/protobuf/descriptor.proto'

export function wellKnownFile(path: string): string | undefined {
  if (path === DESCRIPTOR_PATH) return `syntax = "proto2"; package google.protobuf; ${DESCRIPTOR}`
  const name = path.replace(/\.proto$/, '').replace('confluent/types/', 'confluent/type/')
  if (name === path || !Object.hasOwn(FILES, name)) return undefined
  const packageName = name.split('/').slice(0, -1).join('.')
  return `syntax = "proto3"; package ${packageName}; ${FILES[name]}`
}
