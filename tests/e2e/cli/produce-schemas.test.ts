/** Tests that `ottla produce` uses a topic's schemas without being asked, and takes keys and timestamps from fields. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { Broker } from '@ottla/broker'
import { TestCluster } from '@ottla/testing'
import { ottlaAt } from '../../support/ottla-command.ts'

const cluster = await TestCluster.start()
const ottla = ottlaAt(cluster.bootstrap)
after(() => cluster[Symbol.asyncDispose]())

const record = (fields: Record<string, unknown>) =>
  JSON.stringify({
    type: 'record',
    name: 'Row',
    fields: Object.entries(fields).map(([name, type]) => ({ name, type })),
  })

async function create(
  topic: string,
  schemas: { key?: string; value?: string } = {},
  extension = 'avsc',
): Promise<void> {
  await ottla(['topic', 'create', topic, '--partitions', '1'])
  for (const [part, file] of Object.entries(schemas))
    await ottla(['schema', 'register', `${topic}-${part}`, `/s.${extension}`], { file })
}

const produce = (args: string, file: string | Buffer, code = 0) =>
  ottla(`produce ${args} --file /file`.split(' '), { files: { '/file': file }, code })
const linesOf = async (topic: string, format = '%v') =>
  (await ottla(['consume', topic, '--decode', '--format', `${format}\\n`])).split('\n').slice(0, -1)
const storedIn = async (topic: string) => (await cluster.records(topic)).map(({ key, value }) => [key, value])

test("every form of input gets the topic's schemas, unless it opts out", async () => {
  await create('forms', { key: '"string"', value: record({ id: 'long' }) })
  const inputs = {
    '-k |': '"a"|{"id":1}\n',
    '--json': '{"key":"a","value":{"id":1}}',
    '--whole --key "a"': '{\n"id": 1\n}',
    '--schema latest -k |': '"a"|{"id":1}\n',
    '-k :': 'a:{"id":1}\n',
    '--key a': '{"id":1}\n',
    '--csv --key a': 'id\n1\n',
    '--csv --key-field name': 'name,id\na,1\n',
  }
  for (const [options, file] of Object.entries(inputs)) assert.equal(await produce(`forms ${options}`, file), '')
  const stored = await storedIn('forms')
  assert.deepEqual(stored, Array(8).fill(stored[0]))
  assert.deepEqual((await linesOf('forms', '%k %v'))[0], '"a" {"id":1}')
  assert.equal(await produce('forms --csv --dry-run --quiet', 'id\n1\n'), '{"value":{"id":1}}\n')

  assert.match(await produce('forms', 'hello\n', 1), /^(?!.*--schema none).*not JSON/s)
  assert.match(await produce('forms --csv --number-fields id', 'id\n1\n', 2), /topic's schema.*Omit it/)
  await produce('forms -k | --key-schema none', 'a|{"id":1}\n')
  for (const option of ['--schema none', '--encoding raw']) await produce(`forms -k | ${option}`, 'a|hello\n')
  const plain = [Buffer.from('a'), Buffer.from('hello')]
  assert.deepEqual((await storedIn('forms')).slice(stored.length), [[plain[0], stored[0]![1]], plain, plain])
})

test('what consume prints is stored as the same bytes, in each format', async () => {
  const schemas = {
    avsc: [record({ raw: 'bytes' }), ['test', 'hello', '\\x01', '\u00ff']],
    proto: ['syntax = "proto3"; message Row { bytes raw = 1; }', ['test', 'cafe', '\\001', '\u00ff']],
    json: ['{"type":"object"}', ['test']],
  } as const
  for (const [extension, [value, texts]] of Object.entries(schemas)) {
    const topic = `copied-${extension}`
    await create(topic, { value }, extension)
    const bytesOf = (text: string) => `0x${Buffer.from(text, 'latin1').toString('hex')}`
    await produce(topic, texts.map((text) => JSON.stringify({ raw: bytesOf(text) })).join('\n'))
    const originals = await storedIn(topic)
    for (const flags of [['--json'], ['--decode'], ['--decode', '--json']]) {
      const printed = await ottla(['consume', topic, '--count', String(texts.length), ...flags])
      assert.equal(await produce(flags.includes('--json') ? `${topic} --json` : topic, printed), '')
    }
    await produce(`${topic} --whole`, originals[0]![1]!)
    assert.deepEqual(await storedIn(topic), [...originals, ...originals, ...originals, ...originals, originals[0]])
  }
})

test('a copy whose schema id is in a header stays as it is', async () => {
  await create('headed', { value: record({ id: 'long' }) })
  const headers = [{ key: '__value_schema_id', value: { base64: Buffer.alloc(17, 1).toString('base64') } }]
  await produce('headed --json', JSON.stringify({ value: 'T', headers }))
  assert.deepEqual(await storedIn('headed'), [[null, Buffer.from('T')]])
})

test('a registry that cannot be read stops the command, unless the cluster has no schemas', async () => {
  await create('unknown')
  const absent = `unknown --registry ${cluster.registryUrl}/absent`
  assert.match(await produce(absent, 'a\n', 3), /Cannot find out whether "unknown" has a schema.*--schema none/s)
  await produce(`${absent} --schema none`, 'b\n')
  assert.deepEqual(await linesOf('unknown'), ['b'])

  await using own = await TestCluster.start({ settings: { 'registry.token': 'secret' } })
  const guarded = ottlaAt(own.bootstrap)
  await guarded(['topic', 'create', 'orders'])
  assert.equal(await guarded(['produce', 'orders'], { file: 'a\n' }), '')
  await guarded(['topic', 'create', '_schemas'])
  assert.match(await guarded(['produce', 'orders'], { file: 'a\n', code: 3 }), /401/)
})

test('a user who can read neither the registry nor its topic must opt out of schemas', async () => {
  const settings = {
    'registry.token': 'secret',
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'allow.everyone.if.no.acl.found': 'true',
  }
  await using own = await TestCluster.start({ settings, topics: [{ name: 'orders' }, { name: 'denied' }] })
  const guarded = ottlaAt(own.bootstrap)
  for (const topic of ['_schemas', 'denied'])
    await guarded(['acl', 'add', 'User:other', '--topic', topic, '--allow', 'write'])
  assert.match(await guarded(['produce', 'orders'], { file: 'a\n', code: 3 }), /401.*--schema none/s)
  assert.equal(await guarded(['produce', 'orders', '--schema', 'none'], { file: 'b\n' }), '')
  assert.equal(await guarded(['consume', 'orders']), 'b\n')
  assert.match(await guarded(['produce', 'denied'], { file: 'a\n', code: 6 }), /^ottla: .*TOPIC_AUTHORIZATION_FAILED/)
})

test("a broker without a registry has no schemas, even if it stores another registry's topic", async () => {
  await using broker = await Broker.start({ storage: 'memory', port: 0 })
  const plain = ottlaAt(broker.bootstrap)
  await plain(['topic', 'create', 'orders', '_schemas'])
  assert.equal(await plain(['produce', 'orders'], { file: 'a\n' }), '')
})

test('a time in another unit than its field is stored only with the option that names its unit', async () => {
  const micros = { type: 'long', logicalType: 'timestamp-micros' }
  await create('units', { value: record({ at: ['null', micros], all: { type: 'array', items: ['string', micros] } }) })
  for (const line of ['{"at":1709287200123,"all":[]}', '{"at":null,"all":[1709287200123]}']) {
    assert.match(await produce('units', line, 1), /is 1970-01-20 .*--date-format unix-ms/)
    await produce('units --date-format unix-ms', line)
  }
  await produce('units', '{"at":"1970-01-20T00:00:00Z","all":[1709287200123000]}')
  assert.deepEqual(await linesOf('units'), [
    '{"at":"2024-03-01T10:00:00.123000Z","all":[]}',
    '{"at":null,"all":[{"long":"2024-03-01T10:00:00.123000Z"}]}',
    '{"at":"1970-01-20T00:00:00.000000Z","all":[{"long":"2024-03-01T10:00:00.123000Z"}]}',
  ])
})

test('NULL in a required text stores nothing, unless it is to be the empty string', async () => {
  await create('required', { value: record({ id: 'long', note: 'string' }) })
  const file = 'id,note\n1,""\n2,\n'
  assert.match(await produce('required --csv', file, 1), /Line 3: .*is null.*--nulls any\nNo record was sent/)
  await produce('required --csv --nulls any', file)
  assert.deepEqual(await linesOf('required'), ['{"id":1,"note":""}', '{"id":2,"note":""}'])
})

test('an empty cell in quotes does not become null, unless an option says that quotes mean nothing', async () => {
  await create('quoted', { value: record({ id: 'long', note: ['null', 'string'] }) })
  const file = 'id,note\n1,""\n'
  assert.match(await produce('quoted --csv', file, 1), /--nulls unquoted\. Otherwise, add --nulls any\nNo record/)
  for (const rule of ['unquoted', 'any']) await produce(`quoted --csv --nulls ${rule}`, file)
  assert.deepEqual(await linesOf('quoted'), ['{"id":1,"note":""}', '{"id":1,"note":null}'])
})

test('gzip is decompressed, and lines that are no text need --encoding raw', async () => {
  await create('lines')
  await produce('lines', gzipSync('a\nb\n'))
  for (const bytes of ['\xff', 'a\0', '\xff:a'])
    assert.match(await produce('lines -k :', Buffer.from(`${bytes}\n`, 'latin1'), 1), /Line 1: .*--encoding raw/)
  await produce('lines -k \\x00', 'k\0c\n')
  await produce('lines --encoding raw', Buffer.of(255, 10))
  await produce('lines --whole', gzipSync('d'))
  const values = (await storedIn('lines')).map(([, value]) => value)
  assert.deepEqual(values, [...['a', 'b', 'c'].map((text) => Buffer.from(text)), Buffer.of(255), gzipSync('d')])
})

test('the key and the timestamp come from a column or a field', async () => {
  await create('fields')
  const named = 'fields --key-field id --timestamp-field at'
  await produce(`${named} --csv --date-format dmy --time-zone Europe/Berlin`, 'id,at\n007,01.03.24 01:00\n')
  await produce(named, '{"id":9007199254740993,"at":"2024-03-01T00:00:00.123456Z"}\n\n')
  await produce(`${named} --date-format unix --key none`, '{"id":null,"at":1709251200.5}')
  await produce(
    `${named} --json`,
    '{"value":{"id":"a","at":"1970-01-01T00:00:00Z"}}\n{"key":"b","value":null,"timestamp":7}',
  )
  assert.deepEqual(
    (await cluster.records('fields')).map(({ key, timestampMs }) => `${key} ${timestampMs}`),
    ['007 1709251200000', '9007199254740993 1709251200123', 'none 1709251200500', 'a 0', 'b 7'],
  )
  const rejected = {
    '{"ID":1,"at":"2024-03-01T00:00:00Z"}': /no field "id"/,
    '{"id":1,"at":1709251200}': /"1709251200" in the field "at" is a number.*--date-format unix/,
    '{"id":1,"at":"1969-12-31T23:59:59Z"}': /before 1970/,
    '{"id":1,"at":null}': /is not a date/,
    'id,at': /not JSON.*--csv/,
  }
  for (const [line, error] of Object.entries(rejected)) assert.match(await produce(named, line, 1), error)
  assert.match(
    await produce(`${named} --csv`, 'id,at\n1,2024-03-01T00:00Z\n2,\n', 1),
    /Line 3: the empty cell.*No record/s,
  )
  assert.match(await produce('fields --key-field a,b', '{}', 2), /needs a --key-schema/)
})

test('a key field is encoded with the key schema, and a timestamp column need not be in the schema', async () => {
  await create('single', { key: '"string"' })
  await create('pair', { key: record({ id: 'long', shop: 'string' }), value: record({ id: 'long', shop: 'string' }) })
  await create('wrapped', { key: record({ id: 'long' }) })
  await produce('single --key-field shop', '{"shop":"a"}')
  await produce('pair --key-field id,shop', '{"id":1,"shop":"a"}')
  await produce('pair --key-field id,shop --csv --timestamp-field at', 'id,shop,at\n2,b,2024-03-01T00:00Z\n')
  await produce('wrapped --key-field id', '{"id":9007199254740993}\n{"id":{"id":2}}')
  assert.deepEqual(
    [await linesOf('single', '%k'), await linesOf('pair', '%k'), await linesOf('wrapped', '%k')],
    [['"a"'], ['{"id":1,"shop":"a"}', '{"id":2,"shop":"b"}'], ['{"id":9007199254740993}', '{"id":2}']],
  )
})

test('the error for a JSON array or a pretty-printed file names the option that loads it', async () => {
  await create('split', { value: record({ id: 'long' }) })
  const rows = [{ id: 1 }, { id: 2 }]
  const pretty = (value: unknown) => JSON.stringify(value, null, 2)
  const inputs = [
    ['', JSON.stringify(rows)],
    ['', pretty(rows)],
    ['', rows.map(pretty).join('\r\n')],
    ['', '{"id":1}\r{"id":2}\r'],
    [' --key-field id', JSON.stringify(rows)],
    [' --json', pretty(rows.map((value) => ({ value })))],
  ] as const
  for (const [options, file] of inputs) {
    assert.match(await produce(`split${options}`, file, 1), /Line 1: .*add --split-json/s)
    await produce(`split${options} --split-json`, file)
  }
  const broken = '[{"id":1},{"id":2,},{"id":2}]'
  assert.match(await produce('split --split-json', broken, 1), /Line 2: it is not JSON.*--ignore-lines 1-2/s)
  await produce('split --split-json --ignore-lines 1-2', broken)
  assert.deepEqual(
    await linesOf('split'),
    Array(inputs.length + 1)
      .fill(['{"id":1}', '{"id":2}'])
      .flat(),
  )
})
