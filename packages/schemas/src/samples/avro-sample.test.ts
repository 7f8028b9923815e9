import assert from 'node:assert/strict'
import { test } from 'node:test'
import { VARIABLE_DECIMAL } from '../connect-types.ts'
import { sampleOf } from './index.ts'

const record = (name: string, fields: object) => ({
  type: 'record',
  name,
  fields: Object.entries(fields).map(([name, type]) => ({ name, type })),
})

async function check(cases: [schema: unknown, expected: unknown][]): Promise<void> {
  const references = [{ name: 'Money', text: JSON.stringify(record('Money', { cents: 'long' })) }]
  for (const [schema, expected] of cases) {
    const text = JSON.stringify(schema)
    const options = { message: null, nowMs: Date.UTC(2026, 4, 1, 12, 30, 45) }
    const sample = await sampleOf({ type: 'AVRO', text, references }, options)
    assert.equal(sample.text, JSON.stringify(expected, null, 2) ?? '', text)
  }
}

test('each type has a placeholder', async () => {
  const fixed = (size: number) => ({ type: 'fixed', name: 'F', size })
  const debezium = (type: string, name: string) => ({ type, 'connect.name': `io.debezium.time.${name}` })
  await check([
    [
      record('R', { n: 'null', b: 'boolean', i: 'int', d: 'double', y: 'bytes', s: 'string', m: 'Money' }),
      { n: null, b: false, i: 0, d: 0, y: '', s: '', m: { cents: 0 } },
    ],
    [{ type: 'enum', name: 'E', symbols: ['A', 'B'] }, 'A'],
    [{ type: 'array', items: 'int' }, [0]],
    [{ type: 'map', values: 'int' }, { key: 0 }],
    [fixed(0), ''],
    [fixed(256), `0x${'00'.repeat(256)}`],
    [fixed(257), ''],
    [{ type: 'int', logicalType: 'date' }, '2026-05-01'],
    [{ type: 'int', logicalType: 'time-millis' }, '12:30:45'],
    [{ type: 'long', logicalType: 'timestamp-millis' }, '2026-05-01T12:30:45Z'],
    [{ type: 'long', logicalType: 'local-timestamp-millis' }, '2026-05-01T12:30:45'],
    [{ type: 'string', logicalType: 'uuid' }, '00000000-0000-0000-0000-000000000000'],
    [{ type: 'bytes', logicalType: 'decimal', precision: 9, scale: 2 }, '0'],
    [{ ...record(VARIABLE_DECIMAL, { scale: 'int', value: 'bytes' }), 'connect.name': VARIABLE_DECIMAL }, '0'],
    [debezium('string', 'ZonedTimestamp'), '2026-05-01T12:30:45Z'],
    [debezium('string', 'ZonedTime'), '12:30:45Z'],
    [debezium('string', 'Interval'), 'P0Y0M0DT0H0M0S'],
    [debezium('long', 'MicroDuration'), 0],
  ])
})

test('a union shows its first branch that has a value, and a recursion ends', async () => {
  const many = Object.fromEntries(Array.from({ length: 500 }, (_, i) => [`f${i}`, 'int']))
  const zeros = Object.fromEntries(Object.keys(many).map((name) => [name, 0]))
  await check([
    [['null', 'int', 'string'], 0],
    [['null'], null],
    [[record('A', { a: 'int' }), 'Money'], { A: { a: 0 } }],
    [record('R', { next: ['null', 'R'], all: { type: 'array', items: 'R' } }), { next: null, all: [] }],
    [record('R', { next: ['R', 'int'] }), { next: 0 }],
    [record('R', { next: ['R'] }), undefined],
    [record('R', { next: 'R' }), undefined],
    [record('R', { ...many, optional: ['int', 'null'], needed: ['int'] }), { ...zeros, optional: null, needed: 0 }],
  ])
})
