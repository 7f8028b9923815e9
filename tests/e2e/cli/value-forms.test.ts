/** One table of texts and their values, which every way into Ottla must agree on. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { SchemaRegistry } from '@ottla/client/registry'
import { TestConsole } from '@ottla/console/testing/console-fixture.ts'
import { TestCluster } from '@ottla/testing'
import { ottlaAt } from '../../support/ottla-command.ts'
import { TempDirectory } from '../../support/temp-directory.ts'

const cluster = await TestCluster.start()
const ottla = ottlaAt(cluster.bootstrap)
const registry = new SchemaRegistry({ url: cluster.registryUrl })
const webConsole = new TestConsole(cluster.bootstrap, { settings: { 'schema.registry.url': cluster.registryUrl } })
after(async () => {
  await webConsole[Symbol.asyncDispose]()
  await cluster[Symbol.asyncDispose]()
})

interface Type {
  readonly avro: unknown
  readonly protobuf?: string
  /** The type of a column in SQL and in a table. */
  readonly column?: 'timestamptz' | 'timestamp' | 'date' | 'time'
  /** The value is the stored integer of a time, or bytes in hex. It is null if the text is invalid. */
  readonly cases: readonly (readonly [text: string, value: bigint | string | null])[]
}

const HALF_PAST = 1_709_253_000_000_000n
const micros = (logicalType: string) => ({ type: 'long', logicalType: `${logicalType}-micros` })
const TYPES: Readonly<Record<string, Type>> = {
  instant: {
    avro: micros('timestamp'),
    protobuf: 'google.protobuf.Timestamp',
    column: 'timestamptz',
    cases: [
      ['2024-03-01T00:30:00Z', HALF_PAST],
      ['2024-03-01T00:30:00+00:00', HALF_PAST],
      ['2024-03-01 00:30:00.000001+00', HALF_PAST + 1n],
      ['2024-02-29T19:00:00.5-05:30', HALF_PAST + 500_000n],
      ['2024-03-01T01:30:00+0100', HALF_PAST],
      ['1969-12-31T23:59:59.999999Z', -1n],
      ['1890-01-01 00:53:28+00:53:28', -2_524_521_600_000_000n],
      ['2023-02-29T00:30:00Z', null],
      ['2024-03-01T00:61:00Z', null],
    ],
  },
  local: {
    avro: micros('local-timestamp'),
    column: 'timestamp',
    cases: [
      ['2024-03-01T00:30:00', HALF_PAST],
      ['2024-03-01 00:30:00.25', HALF_PAST + 250_000n],
      ['2024-03-01 25:00:00', null],
    ],
  },
  date: {
    avro: { type: 'int', logicalType: 'date' },
    column: 'date',
    cases: [
      ['2000-02-29', 11_016n],
      ['0001-01-01', -719_162n],
      ['0001-12-31 (BC)', -719_163n],
      ['10000-01-01', 2_932_897n],
      ['1900-02-29', null],
    ],
  },
  clock: {
    avro: micros('time'),
    column: 'time',
    cases: [
      ['23:59:59.999999', 86_399_999_999n],
      ['00:01', 60_000_000n],
      ['12:60:00', null],
    ],
  },
  bytes: {
    avro: 'bytes',
    protobuf: 'bytes',
    cases: [
      ['0x01ff', '01ff'],
      ['0x1ff', null],
      ['hello', null],
      ['é', null],
    ],
  },
}

/** Each rejects if the text is not accepted. */
const SENDERS: Readonly<Record<string, (topic: string, text: string) => Promise<unknown>>> = {
  CSV: (topic, text) => ottla(['produce', topic, '--csv', '--schema', 'latest'], { file: `v\n${text}\n` }),
  'JSON lines': (topic, v) => ottla(['produce', topic, '--schema', 'latest'], { file: JSON.stringify({ v }) }),
  'the gateway': async (topic, v) => {
    const url = `${cluster.gatewayUrl}/topics/${topic}/records?encode=value`
    const response = await fetch(url, { method: 'POST', body: JSON.stringify({ v }) })
    assert.ok(response.ok, await response.text())
  },
  'the console': (topic, v) => {
    const body = { key: null, value: { text: JSON.stringify({ v }) }, encode: ['value'] }
    return webConsole.get(`/topics/${topic}/records`, { body })
  },
}

const avroRecord = (type: unknown) => ({ type: 'record', name: 'R', fields: [{ name: 'v', type }] })

for (const [name, { avro, protobuf, column, cases }] of Object.entries(TYPES)) {
  const proto = `syntax = "proto3"; import "google/protobuf/timestamp.proto"; message R { ${protobuf} v = 1; }`
  for (const isAvro of protobuf === undefined ? [true] : [true, false]) {
    test(`a text has the same ${name} value on every way into ${isAvro ? 'Avro' : 'Protobuf'}`, async () => {
      const topic = `${name}-${isAvro}`
      const format = isAvro ? registry.avro(avroRecord(avro)) : registry.protobuf(proto)
      await ottla(['topic', 'create', topic, '--partitions', '1'])
      const expected: Buffer[] = []
      for (const [text, value] of cases) {
        const v =
          typeof value === 'string' ? Buffer.from(value, 'hex') : isAvro ? Number(value) : timestampOf(value ?? 0n)
        const bytes = value === null ? null : await format.encode({ v }, { topic, part: 'value', headers: [] })
        for (const [way, send] of Object.entries(SENDERS)) {
          if (bytes === null) await assert.rejects(send(topic, text), /\bv\b/, `${way}: ${text}`)
          else expected.push(await send(topic, text).then(() => Buffer.from(bytes)))
        }
      }
      const stored = await cluster.records(topic)
      assert.deepEqual(
        stored.map(({ value }) => value),
        expected,
      )
    })
  }
  if (column === undefined) continue

  test(`a text has the same ${name} value in SQL and in a table`, async () => {
    const topic = `${name}_json`
    const lines = cases.map(([v]) => JSON.stringify({ v }))
    await ottla(['produce', topic, '--partition', '0'], { file: lines.join('\n') })
    const time = `try_cast(v as ${column})`
    const valuesIn = async (source: string): Promise<(bigint | null)[]> => {
      const stored = column === 'date' ? `${time} - date '1970-01-01'` : `epoch_us(${time})`
      const csv = await ottla(['sql', `select 'v', ${stored} from ${source} order by _offset`, '--format', 'csv'])
      return Array.from(csv.matchAll(/^v,(.*)$/gm), ([, cell]) => (cell === '' ? null : BigInt(cell!)))
    }
    const expected = cases.map(([, value]) => value)
    assert.deepEqual(await valuesIn(topic), expected)

    using lake = new TempDirectory('values')
    await ottla(['table', 'sync', topic, '--warehouse', lake.path, '--until', 'caught-up', '--column', `v=${column}`])
    // A table rejects the records with an invalid text.
    assert.deepEqual(
      await valuesIn(`'${lake.path}/${topic}/data/**/*.parquet'`),
      expected.filter((value) => value !== null),
    )
  })
}

function timestampOf(timeUs: bigint): object {
  const part = ((timeUs % 1_000_000n) + 1_000_000n) % 1_000_000n
  return { seconds: (timeUs - part) / 1_000_000n, nanos: part * 1_000n }
}
