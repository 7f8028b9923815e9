import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Finding, parseDefinition } from '../parse-definition.ts'

function findings(writer: string, reader: string): Finding[] {
  return parseDefinition('PROTOBUF', reader).checkCanRead(parseDefinition('PROTOBUF', writer), { policy: 'STRICT' })
}

function rulesOf(all: readonly Finding[]): string {
  return all.map(({ rule, severity }) => (severity === 'error' ? rule : `warning ${rule}`)).join()
}

/** The writer's fields, the reader's fields, and the expected rules. */
type Change = readonly [writer: string, reader: string, rules: string]

function assertChanges(header: string, changes: readonly Change[]): void {
  const file = (fields: string): string =>
    `${header} message A { ${fields} } message B {} message C {} enum E { X = 0; }`
  for (const [writer, reader, rules] of changes) {
    assert.equal(rulesOf(findings(file(writer), file(reader))), rules, `${writer} → ${reader}`)
  }
}

test('matches fields by number, and treats types with the same wire encoding as compatible', () => {
  assertChanges('syntax = "proto3";', [
    ['int32 a = 1; string b = 2;', 'int64 renamed = 1; bool c = 3;', ''],
    [
      'E a = 1; sint32 b = 2; string c = 3; fixed32 d = 4;',
      'bool a = 1; sint64 b = 2; bytes c = 3; sfixed32 d = 4;',
      '',
    ],
    ['int32 a = 1;', 'sint32 a = 1;', 'FIELD_SCALAR_KIND_CHANGED'],
    ['float a = 1;', 'double a = 1;', 'FIELD_SCALAR_KIND_CHANGED'],
    ['bytes a = 1;', 'B a = 1;', 'FIELD_KIND_CHANGED'],
    ['B a = 1;', 'C a = 1;', 'FIELD_NAMED_TYPE_CHANGED'],
    ['map<int32, B> a = 1;', 'map<int64, B> renamed = 1;', ''],
    ['map<int32, B> a = 1;', 'map<string, B> a = 1;', 'FIELD_SCALAR_KIND_CHANGED'],
    ['map<int32, B> a = 1;', 'repeated B a = 1;', 'FIELD_KIND_CHANGED'],
    ['map<int32, B> a = 1;', '', ''],
    ['message N { int32 a = 1; A b = 2; }', 'message N { string a = 1; A b = 2; }', 'FIELD_SCALAR_KIND_CHANGED'],
    ['message N {} enum F { Y = 0; }', '', 'MESSAGE_REMOVED'],
  ])
})

test('allows only wire-compatible changes of field labels', () => {
  assertChanges('syntax = "proto3";', [
    ['int32 a = 1; string b = 2;', 'optional int32 a = 1; repeated string b = 2;', ''],
    ['int32 a = 1;', 'repeated int32 a = 1;', 'FIELD_NUMERIC_LABEL_CHANGED'],
    ['repeated string a = 1;', 'string a = 1;', 'warning FIELD_LABEL_CHANGED'],
  ])
  assertChanges('syntax = "proto2";', [
    ['', 'required string a = 1;', 'REQUIRED_FIELD_ADDED'],
    ['required string a = 1;', '', 'REQUIRED_FIELD_REMOVED'],
    ['optional int32 a = 1;', 'required int32 a = 1;', 'FIELD_NUMERIC_LABEL_CHANGED'],
  ])
  assertChanges('edition = "2023";', [
    ['', 'int32 a = 1 [features.field_presence = LEGACY_REQUIRED];', 'REQUIRED_FIELD_ADDED'],
    ['B a = 1;', 'B a = 1 [features.message_encoding = DELIMITED];', 'FIELD_KIND_CHANGED'],
  ])
})

test('rejects removing a field from a oneof, or moving independent fields into one', () => {
  const [a, b] = ['int32 a = 1;', 'int32 b = 2;']
  assertChanges('syntax = "proto3";', [
    [a, `oneof o { ${a} ${b} }`, ''],
    [`oneof o { ${a} ${b} }`, `oneof renamed { ${a} ${b} }`, ''],
    [`oneof o { ${a} ${b} }`, `oneof o { ${a} }`, 'ONEOF_FIELD_REMOVED'],
    [`${a} optional ${b}`, `oneof o { ${a} ${b} }`, 'MULTIPLE_FIELDS_MOVED_TO_ONEOF'],
    [`${a} oneof o { ${b} }`, `oneof o { ${a} ${b} }`, 'FIELD_MOVED_TO_EXISTING_ONEOF'],
  ])
})

test('allows reordering messages, but not changing the package', () => {
  assert.deepEqual(findings('message A {} message B {}', 'message C {} message B {} message A {}'), [])
  assert.equal(
    rulesOf(findings('package a; message A { optional A a = 1; }', 'message A { optional A a = 1; }')),
    'PACKAGE_CHANGED',
  )
})

test('a stored schema that is ambiguous is preserved and can still be checked for compatibility', () => {
  const text = 'syntax = "proto3"; message A { int32 a_b = 1 [(unknown) = 1]; int32 aB = 2 [default = 1]; }'
  const stored = parseDefinition('PROTOBUF', text, [], { isStored: true })
  assert.deepEqual([stored.text, stored.normalizedText()], [text, text])
  const reader = parseDefinition('PROTOBUF', 'syntax = "proto3"; message A { string a_b = 1; }')
  assert.equal(rulesOf(reader.checkCanRead(stored, { policy: 'STRICT' })), 'FIELD_SCALAR_KIND_CHANGED')
})

test('a stored schema may use a type of a reference that it imports under another name', () => {
  const text = 'syntax = "proto3"; import "other.proto"; message A { B b = 1; }'
  const references = [{ name: 'b.proto', text: 'syntax = "proto3"; message B {}' }]
  assert.throws(() => parseDefinition('PROTOBUF', text, references), /"B" is not declared/)
  const stored = parseDefinition('PROTOBUF', text, references, { isStored: true })
  const corrected = parseDefinition('PROTOBUF', text.replace('other', 'b'), references)
  assert.deepEqual(corrected.checkCanRead(stored, { policy: 'STRICT' }), [])
})

test('detects an incompatible change in a referenced message, and explains how to fix it', () => {
  const withLine = (type: string) =>
    parseDefinition('PROTOBUF', 'import "line.proto"; message Order { repeated shop.Line lines = 1; }', [
      { name: 'line.proto', text: `package shop; message Line { optional ${type} sku = 3; optional Line next = 4; }` },
    ])
  assert.deepEqual(withLine('int32').checkCanRead(withLine('string'), { policy: 'STRICT' }), [
    {
      rule: 'FIELD_SCALAR_KIND_CHANGED',
      path: 'shop.Line.sku',
      message:
        'The field shop.Line.sku (number 3) has the type int32 in the reader, but string in the writer. Use string or bytes, or add a field with a new number.',
      severity: 'error',
    },
  ])
})
