import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type CompatibilityOptions, InvalidSchemaError, parseDefinition } from '../parse-definition.ts'
import { checkResolution } from '../testing/json-references.ts'
import { DRAFT_2020 } from '../testing/json-samples.ts'
import { checkSoundness } from '../testing/json-soundness.ts'

const STRING = { type: 'string' }
const INTEGER = { type: 'integer' }
const NUMBER = { type: 'number' }

function json(schema: unknown, references: Record<string, unknown> = {}) {
  const referenced = Object.entries(references).map(([name, other]) => ({ name, text: JSON.stringify(other) }))
  return parseDefinition('JSON', typeof schema === 'string' ? schema : JSON.stringify(schema), referenced)
}

/** Checks a change under BACKWARD: `after` is the reader. */
function change(before: unknown, after: unknown, policy: CompatibilityOptions['policy'] = 'STRICT'): string[] {
  const findings = json(after).checkCanRead(json(before), { policy })
  return findings.map(({ severity, rule, path }) => `${severity} ${rule} ${path}`.trim())
}

function open(properties: object, required: string[] = []): object {
  return { type: 'object', properties, required }
}

function closed(properties: object, required: string[] = []): object {
  return { ...open(properties, required), additionalProperties: false }
}

function event(name: string, id: object = INTEGER): object {
  return open({ kind: { const: name }, id }, ['kind'])
}

function assertInvalid(schema: unknown, message: RegExp): void {
  const isExpected = (error: unknown): boolean => error instanceof InvalidSchemaError && message.test(error.message)
  assert.throws(() => json(schema), isExpected, String(message))
}

test('the stored text preserves the order of keys and the digits of numbers, and normalization sorts keys', () => {
  const schema = json('{ "z": [1.0, 1e3, 0.0000001, -0.05], "1": 2,\r\n "maximum": 9223372036854775807 }')
  assert.equal(schema.text, '{"z":[1.0,1E+3,1E-7,-0.05],"1":2,"maximum":9223372036854775807}')
  assert.equal(schema.normalizedText(), '{"1":2,"maximum":9223372036854775807,"z":[1.0,1E+3,1E-7,-0.05]}')
})

test('an unchanged branch that no value satisfies does not keep another branch from changing', () => {
  const added = closed({ id: STRING, note: STRING }, ['id'])
  for (const never of [closed({}, ['lost']), { allOf: [event('a'), event('b')] }]) {
    assert.deepEqual(change({ oneOf: [never, closed({ id: STRING }, ['id'])] }, { oneOf: [never, added] }), [])
    assert.deepEqual(change({ oneOf: [never, STRING] }, { oneOf: [never, added] }), [
      'error MISSING_UNION_BRANCH #/oneOf',
    ])
  }
})

test('rejects an invalid schema with an error that names the location and the violated rule', () => {
  assertInvalid([], /a schema must be an object or a boolean/)
  assertInvalid(open({ 'a/b': { type: 'text' } }), /at #\/properties\/a~1b: "type" is "text", but must be one of/)
  assertInvalid(open({ a: { required: true } }), /"required" is true, but must be an array/)
  assertInvalid({ definitions: { a: { minLength: -1 } } }, /at #\/definitions\/a: "minLength"/)
  assertInvalid('{"maximum":1234e400}', /an exponent up to 400/)
  assertInvalid({ pattern: '(' }, /must be a valid regular expression/)
  assertInvalid({ exclusiveMinimum: true }, /must be a number/)
  assertInvalid({ $schema: DRAFT_2020, items: [STRING] }, /"prefixItems"/)
  assertInvalid({ $ref: '#/definitions/missing' }, /which is not a schema/)
  assertInvalid({ $ref: 'https://example.invalid/a.json' }, /does not fetch schemas/)
  assertInvalid({ anyOf: [{ $ref: '#' }] }, /forms a cycle/)
})

test('a $ref is resolved by reference name, $id, anchor and pointer', () => {
  const references = {
    'item.json': { $id: 'urn:item', components: { 'a b': INTEGER }, $defs: { x: { $id: '#x', ...INTEGER } } },
  }
  for (const $ref of ['item.json#/components/a%20b', './item.json#x', 'urn:item#/$defs/x']) {
    const reader = json({ $ref }, references)
    assert.deepEqual(reader.checkCanRead(json(INTEGER), { policy: 'STRICT' }), [])
    assert.match(reader.checkCanRead(json(NUMBER), { policy: 'STRICT' })[0]!.path, /^item\.json#\//)
  }
  json({ $id: 'https://example.invalid/order.json', $ref: 'item.json' }, references)
})

test('widening changes are compatible, and narrowing changes are not', () => {
  const draft4 = { $schema: 'http://json-schema.org/draft-04/schema#', ...NUMBER, minimum: 0 }
  const tree = (id: object): object => closed({ id, children: { type: 'array', items: { $ref: '#' } } })
  const sealed = (properties: object): object => ({
    $schema: DRAFT_2020,
    allOf: [open(properties)],
    unevaluatedProperties: false,
  })
  const cases: [unknown, unknown, string][] = [
    [INTEGER, NUMBER, 'TYPE_NARROWED #'],
    [STRING, { oneOf: [{ type: 'null' }, STRING] }, 'TYPE_NARROWED #'],
    [{ enum: ['a'] }, { enum: ['a', 'b'] }, 'ENUM_NARROWED #'],
    [{ enum: ['ab'] }, { ...STRING, pattern: '^a' }, 'ENUM_ADDED #'],
    [{ ...STRING, pattern: '^a' }, STRING, 'PATTERN_CHANGED #'],
    ['{"maximum":9007199254740992}', '{"maximum":9007199254740993}', 'LIMIT_NARROWED #'],
    [{ ...draft4, exclusiveMinimum: true }, draft4, 'LIMIT_NARROWED #'],
    [{ multipleOf: 0.3 }, { multipleOf: 0.1 }, 'MULTIPLE_OF_CHANGED #'],
    [{ uniqueItems: true }, {}, 'UNIQUE_ITEMS_ADDED #'],
    [open({ a: STRING }, ['a']), open({ a: STRING }), 'REQUIRED_PROPERTY_ADDED #/required'],
    [open({ a: STRING }), open({}), 'PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL #/properties/a'],
    [closed({}), closed({ a: STRING }), 'PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL #/properties/a'],
    [sealed({}), sealed({ a: STRING }), 'PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL #/properties/a'],
    [closed({}), open({}), 'ADDITIONAL_PROPERTIES_REMOVED #/additionalProperties'],
    [{ oneOf: [event('a')] }, { oneOf: [event('b'), event('a', NUMBER)] }, 'MISSING_UNION_BRANCH #/oneOf'],
    [{ anyOf: [STRING, INTEGER] }, { anyOf: [STRING, NUMBER] }, 'MISSING_UNION_BRANCH #/anyOf'],
    [{ oneOf: [STRING, event('a')] }, { oneOf: [STRING, event('a', NUMBER)] }, 'TYPE_NARROWED #/oneOf/1/properties/id'],
    [{ not: NUMBER }, { not: INTEGER }, 'NOT_EXTENDED #/not'],
    [tree(INTEGER), tree(NUMBER), 'TYPE_NARROWED #/properties/id'],
  ]
  for (const [narrow, wide, finding] of cases) {
    assert.deepEqual(change(narrow, wide), [], finding)
    assert.deepEqual(change(wide, narrow), [`error ${finding}`])
  }
})

test('LENIENT allows adding and removing optional properties, but no other change', () => {
  assert.deepEqual(change(open({}), open({ a: STRING }), 'LENIENT'), [])
  assert.deepEqual(change(closed({ a: STRING }), closed({}), 'LENIENT'), [])
  assert.deepEqual(change(open({}), open({ a: STRING }, ['a']), 'LENIENT'), [
    'error REQUIRED_PROPERTY_ADDED #/required',
  ])
  const before = { oneOf: [open({ a: STRING })] }
  assert.deepEqual(change(before, open({ a: INTEGER }), 'LENIENT'), ['error TYPE_NARROWED #/properties/a'])
})

test('reports only a warning for a new required property with a default, and for overlapping objects in oneOf', () => {
  const required = closed({ a: { ...STRING, default: '' } }, ['a'])
  assert.deepEqual(change(closed({}), required), ['warning REQUIRED_PROPERTY_WITH_DEFAULT_ADDED #/required'])
  const [a, b] = [open({ a: STRING }, ['a']), open({ b: STRING }, ['b'])]
  assert.deepEqual(change({ oneOf: [a] }, { oneOf: [a, b] }), ['warning ONE_OF_BRANCHES_OVERLAP #/oneOf/1'])
  assert.deepEqual(change(INTEGER, { oneOf: [INTEGER, NUMBER] }), ['error ONE_OF_BRANCHES_OVERLAP #/oneOf/1'])
})

test('does not reuse a cached result that relied on a false assumption about a recursive schema', () => {
  const $defs = (id: object): object => ({
    a: open({ b: { $ref: '#/$defs/b' }, id }),
    b: open({ a: { $ref: '#/$defs/a' } }),
  })
  const [a, b] = [{ $ref: '#/$defs/a' }, { $ref: '#/$defs/b' }]
  const before = { ...open({ first: a, second: b }), $defs: $defs(NUMBER) }
  const after = { ...open({ first: { anyOf: [a, { type: 'object' }] }, second: b }), $defs: $defs(INTEGER) }
  assert.deepEqual(change(before, after), ['error TYPE_NARROWED #/$defs/a/properties/id'])
})

test('checks large enums and unions, exponentially expanding references and catastrophic patterns within the work budget', () => {
  const names = Array.from({ length: 20_000 }, (_, index) => `name${index}`)
  assert.deepEqual(change({ enum: names }, { enum: [...names, 'new'] }), [])
  const events = names.slice(0, 1_000).map((name) => event(name))
  assert.deepEqual(change({ oneOf: events }, { oneOf: [event('new'), ...events] }), [])
  const doubling = (leaf: object): object => {
    const levels = Array.from({ length: 60 }, (_, i) =>
      open({ a: { $ref: `#/x/${i + 1}` }, b: { $ref: `#/x/${i + 1}` } }),
    )
    return { $ref: '#/x/0', x: [...levels, leaf] }
  }
  assert.deepEqual(change(doubling(NUMBER), doubling(INTEGER)), ['error TYPE_NARROWED #/x/60'])
  const pattern = { ...STRING, pattern: '^(a+)+$' }
  assert.deepEqual(change({ const: `${'a'.repeat(100)}!` }, pattern), ['error PATTERN_CHANGED #'])
})

test('a check with exponentially many cases ends with an error', () => {
  const unions = Array.from({ length: 40 }, (_, i) => ({ anyOf: [{ required: [`a${i}`] }, { required: [`b${i}`] }] }))
  const before = { type: 'object', allOf: [...unions, { anyOf: [{ minProperties: 50 }, { minProperties: 60 }] }] }
  assert.deepEqual(change(before, { minProperties: 50 }), ['error TOO_COMPLEX'])
})

test('if schemas are reported as compatible, ajv validates the writer’s documents against the reader schema', () => {
  const { checks, documents, counterexamples } = checkSoundness(200, 'unit')
  assert.deepEqual(counterexamples, [])
  assert.ok(checks.compatible > 100 && checks.incompatible > 100 && documents > 5_000)
})

test('rejects references that spell one URI differently and have different schemas, unless the schema is stored', () => {
  const schema = { $ref: './a.json' }
  json(schema, { 'a.json': STRING, './a.json': STRING })
  for (const name of ['./a.json', 'a.json#', 'b/../a.json'])
    assert.throws(() => json(schema, { 'a.json': STRING, [name]: INTEGER }), /the same URI for different schemas/)
  const references = [
    { name: 'a.json', text: 'true' },
    { name: './a.json', text: 'false' },
  ]
  parseDefinition('JSON', JSON.stringify(schema), references, { isStored: true })
})

test('rejects a $ref to a URI that different schemas claim, unless the schema is stored', () => {
  const $id = 'https://example.com/money'
  const shared = { 'a.json': { $id, ...STRING }, 'b.json': { $id, ...INTEGER } }
  const ambiguous = /identifies different schemas/
  assert.throws(() => json({ $ref: $id }, shared), ambiguous)
  assert.throws(() => json({ $ref: 'a.json' }, { 'a.json': STRING, 'b.json': { $id: 'a.json' } }), ambiguous)
  assert.throws(() => json({ $ref: $id, definitions: { copy: { $id } } }, { [$id]: STRING }), ambiguous)
  assert.throws(() => json({ $id, items: { $ref: $id } }, { [$id]: STRING }), ambiguous)
  json(open({ a: { $ref: 'a.json' }, b: { $ref: 'b.json' } }), shared)
  json({ $ref: $id }, { 'a.json': { $id, ...STRING }, 'b.json': { ...STRING, $id } })
  const references = Object.entries(shared).map(([name, other]) => ({ name, text: JSON.stringify(other) }))
  parseDefinition('JSON', JSON.stringify({ $ref: $id }), references, { isStored: true })
})

test('rejects a $ref to an anchor that different subschemas claim', () => {
  const $defs = (other: object) => ({ a: { $anchor: 'id', ...STRING }, b: { $anchor: 'id', ...other } })
  assertInvalid({ $schema: DRAFT_2020, $ref: '#id', $defs: $defs(INTEGER) }, /different schemas at "#\/\$defs\/a" and/)
  json({ $schema: DRAFT_2020, $ref: '#id', $defs: $defs(STRING) })
  json({ $schema: DRAFT_2020, $ref: '#/$defs/a', $defs: $defs(INTEGER) })
})

test('rejects a $ref whose target depends on the base of a relative $id', () => {
  const references = { 'common/a.json': { $id: 'a.json', $ref: 'b.json' }, 'common/b.json': STRING }
  json({ $ref: 'common/a.json' }, references)
  assert.throws(() => json({ $ref: 'common/a.json' }, { ...references, 'b.json': INTEGER }), /different schemas/)
})

test('a reference that declares no draft has the draft of the schema', () => {
  const using = (item: object) => json({ $schema: DRAFT_2020, $ref: 'a.json' }, { 'a.json': { prefixItems: [item] } })
  assert.equal(using(INTEGER).checkCanRead(using(NUMBER), { policy: 'STRICT' })[0]?.rule, 'TYPE_NARROWED')
})

test('a $ref resolves to the same schema as in ajv and the client, in any order of keys and references', () => {
  const { counts, counterexamples } = checkResolution(60, 'unit')
  assert.deepEqual(counterexamples, [])
  assert.ok(counts.compared > 10 && counts.rejected > 10)
})

test('rejects another unit, scale or width of a type of Kafka Connect, wherever it is', () => {
  const time = (name: string) => ({ type: 'integer', title: `io.debezium.time.${name}`, 'connect.type': 'int64' })
  const integer = (type: string) => ({ type: 'integer', 'connect.type': type })
  const decimal = (type: string, scale: string) => {
    return { type, title: 'org.apache.kafka.connect.data.Decimal', 'connect.parameters': { scale } }
  }
  const nested = (items: object) =>
    closed({ a: { additionalProperties: { items }, anyOf: [true, { items: { $ref: '#' } }] } })
  assert.deepEqual(change(nested(time('Timestamp')), nested(time('MicroTimestamp'))), [
    'error LOGICAL_TYPE_CHANGED #/properties/a/additionalProperties/items',
  ])
  assert.deepEqual(change(decimal('string', '2'), decimal('string', '4')), ['error LOGICAL_TYPE_CHANGED #'])
  assert.deepEqual(change(decimal('string', '2'), { type: 'string' }), ['error LOGICAL_TYPE_CHANGED #'])
  assert.deepEqual(change(integer('int64'), integer('int32')), ['error VALUES_NARROWED #'])
  assert.deepEqual(change(integer('int32'), { anyOf: [integer('int16'), integer('int32')] }), [])
  assert.deepEqual(change(decimal('number', '2'), decimal('number', '4')), [])
  assert.deepEqual(change(integer('int64'), time('Timestamp')), [])
  assert.deepEqual(change(time('Timestamp'), integer('int64')), [])
})
