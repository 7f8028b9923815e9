/**
 * Handwritten `.proto` files. The unit tests check which files are valid, and `npm run interop -- protoc` checks that
 * protoc agrees.
 */

const P2 = 'syntax = "proto2";'
const P3 = 'syntax = "proto3";'
const E23 = 'edition = "2023";'
const OPTIONS = `${P2} import "google/protobuf/descriptor.proto";`
const RULE = `${OPTIONS} message R { optional int32 a = 1; } extend google.protobuf.FileOptions { optional R r = 5000; }`

export const VALID_PROTOS: readonly string[] = [
  'message NoSyntax { optional int32 a = 1; }',
  `\ufeff${P3}\r\n\r\nmessage A {\r\n  int32 a = 1; // é\r\n}\r\n`,
  `${P3} message __proto__ { int32 constructor = 1; __proto__ __proto__ = 2; map<string, int32> toString = 3; }`,
  `${P3} message message { int32 message = 1; map map = 2; int32 optional = 3; } message map {}`,
  `${P3} message A { optional int32 a = 1; optional int32 _b = 2; oneof _a { int32 c = 3; } }`,
  `${P3} package a.b; message A { B B = 1; b.A c = 2; message a {} .a.b.A d = 3; } message B {}`,
  `${P3} message A { map<string, B> stock_by_site = 1; message B {} map<int64, string> names = 2; }`,
  `${P2} message A { optional int32 foo_bar = 1; optional int32 fooBar = 2; }`,
  `${P2} message A { option message_set_wire_format = true; extensions 4 to max; } message B { extend A { optional B b = 2147483646; } }`,
  `${P2} message A { extensions 1 to 9 [declaration = { number: 1, full_name: ".a", type: "int32" }]; }`,
  `${P2} message A { optional bytes a = 1 [default = "\\377\\"\\'"]; optional uint64 b = 2 [default = 18446744073709551615]; }`,
  `${E23} option features.field_presence = IMPLICIT; message A { map<string, string> a = 1 [features.utf8_validation = NONE]; A b = 2; }`,
  `${E23} import "google/protobuf/java_features.proto"; option features.(pb.java).legacy_closed_enum = true;`,
  `${E23} message A { int32 a = 1 [features = { field_presence: LEGACY_REQUIRED }]; }`,
  'edition = "2024"; import option "rules.proto"; message A { int32 a = 1 [(ext.scale) = 2]; }',
  `${OPTIONS} import "google/protobuf/wrappers.proto"; import "google/protobuf/struct.proto"; import "google/protobuf/any.proto";
    extend google.protobuf.FileOptions { optional google.protobuf.Int32Value w = 5000; optional google.protobuf.Struct s = 5001;
      optional google.protobuf.Any any = 5002; optional group G = 5003 { optional int32 a = 1; extensions 9; } }
    extend G { optional string more = 9; }
    option (w).value = 3; option (s) = { fields { key: "a" value { bool_value: true } } }; option (g).a = 1; option (g).(more) = "x";
    option (any) = { [type.googleapis.com/google.protobuf.Int32Value] { value: 1 } };`,
]

/** The invalid files, each with a fragment of the expected error message. */
export const INVALID_PROTOS: readonly (readonly [text: string, message: string])[] = [
  [`${P3}\nmessage A {\n  int32 a = 0;\n}`, 'Line 3, column 9, field A.a: the number 0 is out of range'],
  [`${P3} message A { int32 a = 1; int32 b = 1; }`, 'field A.b: the field a also has the number 1'],
  [`${P3} message A { int32 a = 1 }`, 'expected ";", but found "}"'],
  [`${P3} message A { int32 a = 1;`, 'but found the end of the schema'],
  [`${P3} /* open`, 'the comment is not closed'],
  [`${P3} /* /* */`, 'comments cannot be nested'],
  [`${P3} message Größe {}`, 'U+00F6'],
  [`${P3} option java_package = "\\q";`, 'invalid escape'],
  ['syntax = "proto4";', 'Use "proto2" or "proto3"'],
  ['message A { int32 a = 1; }', 'start the file with syntax = "proto3"'],
  [`${P3} enum A { X = 0; X = 1; }`, 'another value of the enum has this name'],
  [`${P3} import "missing.proto"; message A { Missing a = 1; }`, 'import its file and add a reference'],
  [`${P3} message A { repeated int32 a = 1 [packed = 1]; }`, 'must be true or false'],
  [`${P3} message A {} message A {}`, 'another message has this name'],
  [`${P3} message A { B b = 1; }`, 'the type "B" is not declared'],
  [`${P3} package a; message B {} message A { message a {} a.B b = 1; }`, 'the innermost scope that has "a"'],
  [`${P3} import "google/type/color.proto"; message A { google.protobuf.FloatValue a = 1; }`, 'Import that file'],
  [`${P3} message A { required int32 a = 1; }`, 'no required fields'],
  [`${P3} message A { int32 a = 1 [default = 1]; }`, 'no explicit defaults'],
  [`${P3} message A { map<float, int32> a = 1; }`, 'the key of a map'],
  [`${P3} message A { map<string, int32> a = 1; message AEntry {} }`, 'another message has this name'],
  [`${P3} message A { map<string, int32> a = 1; AEntry b = 2; }`, 'not a valid map entry'],
  [`${P3} message A { oneof o { repeated int32 a = 1; } }`, 'cannot have a label'],
  [`${P3} enum E { X = 0; } service S { rpc M (E) returns (E); }`, 'E must be a message'],
  [`${P3} option features.enum_type = OPEN;`, 'features need an edition'],
  [`${P2} message A { optional int32 a = 1 [default = 2147483648]; }`, 'from -2147483648 to 2147483647'],
  [`${P2} message A { extensions 5; } extend A { optional int32 a = 6; }`, 'no extension range with the number 6'],
  [
    `${P2} message A { extensions 5; } extend A { optional int32 a = 5; optional int32 b = 5; }`,
    'also has the number 5',
  ],
  [`${E23} message A { optional int32 a = 1; }`, 'features.field_presence'],
  [`${E23} message A { option features.field_presence = IMPLICIT; }`, 'its targets do not include TARGET_TYPE_MESSAGE'],
  [`${E23} message A { int32 a = 1 [default = 1, features.field_presence = IMPLICIT]; }`, 'implicit presence'],
  [`${P3} ${'message A { '.repeat(32)}${'}'.repeat(32)}`, 'at most 31 levels'],
]

/** The files that protoc rejects and the registry accepts, each with a fragment of the expected warning. */
export const TOLERATED_PROTOS: readonly (readonly [text: string, warning: string])[] = [
  [`${P3} message A { int32 a = 19000; }`, 'reserves the numbers 19000 to 19999'],
  [`${E23} option java_string_check_utf8 = true;`, 'has no option java_string_check_utf8'],
  ['edition = "2024"; option java_multiple_files = true;', 'has no option java_multiple_files'],
  [`${P3} enum A { X = 0; } enum B { X = 0; }`, 'Enum values belong to the scope'],
  [`${P3} enum A { X = 1; }`, 'the first value of an open enum must be 0'],
  [`${P3} enum A { X = 0; Y = 0; }`, 'allow_alias'],
  [`${P3} enum A { option allow_alias = true; X = 0; }`, 'has no aliases'],
  [`${P3} enum Kind { KIND_X = 0; X = 1; }`, 'the name equals KIND_X'],
  [`${P2} enum Kind { KIND_X = 0; X = 1; }`, 'the name equals KIND_X'],
  [`${P3} import "missing.proto";`, 'add a reference with this name'],
  [`${P3} import "base.proto"; import "base.proto";`, 'imported twice'],
  [`${P3} import "base.proto"; message A { ext.Closed a = 1; }`, 'cannot use the closed enum'],
  [`${P3} message A { int32 foo_bar = 1; int32 fooBar = 2; }`, 'also has the JSON name "fooBar"'],
  [`${P3} message A { oneof o {} }`, 'at least one field'],
  [`${P3} message A { reserved 1 to 5; int32 a = 3; }`, 'in the reserved range 1 to 5'],
  [`${P3} message A { reserved "a"; int32 a = 3; }`, 'the name is reserved'],
  [`${P3} message A { reserved 1 to 5, 5; }`, 'overlaps'],
  [`${P3} message A { repeated string a = 1 [packed = true]; }`, 'can be packed'],
  [`${P3} option java_pakage = "a";`, 'has no field "java_pakage"'],
  [`${P3} option java_package = 1;`, 'must be a UTF-8 string'],
  [`${RULE} option (r) = { b: 1 };`, 'not a valid R'],
  [`${RULE} option (r) = { a: 1 }; option (r).a = 2;`, 'set twice'],
  [`${RULE} message A { option (r).a = 1; }`, 'not an extension of google.protobuf.MessageOptions'],
  [`${P3} message A { E e = 1; enum E { e = 0; B = 1; } message B {} B b = 2; }`, 'Enum values belong to the scope'],
  [
    `${P3} option (my.opt) = "x\\n"; message A { int32 a = 1 [(my.rule).min = -1, (b) = { c: [1, 2] }]; }`,
    '"my.opt" is not declared',
  ],
  [
    `${P3} message A {} service S { rpc M (A) returns (A) { option (http) = { get: "/a" }; } }`,
    '"http" is not declared',
  ],
  [
    `${P3} message A { bytes a = 1 [(confluent.field_meta) = { params: [{ key: "scale", value: "2" }] }]; }`,
    'without importing "confluent/meta.proto"',
  ],
]
