/** `ottla schema`, and `produce` and `consume` with schemas, on a test cluster and its registry. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { TestCluster } from '@ottla/testing'
import { type OttlaCommand, ottlaAt } from '../../support/ottla-command.ts'

const cluster = await TestCluster.start()
const files: Record<string, string | Buffer> = {}
const ottla: OttlaCommand = (args, expected) => ottlaAt(cluster.bootstrap)(args, { files, ...expected })
after(() => cluster.close())

function file(name: string, content: string | Buffer): string {
  files[`/${name}`] = content
  return `/${name}`
}

function avro(fields: Readonly<Record<string, unknown>>): string {
  return JSON.stringify(
    { type: 'record', name: 'Order', fields: Object.entries(fields).map(([name, type]) => ({ name, type })) },
    null,
    2,
  )
}

test('a schema can be registered from a file in any text encoding, checked, shown and deleted', async () => {
  const text = avro({ book: 'string' })
  const windows = file('windows.json', Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}`, 'utf16le'))
  assert.match(await ottla(['schema', 'register', 'a/b', windows]), /^a\/b +1 +\d+$/m)
  assert.equal(await ottla(['schema', 'check', 'a/b', file('plain.avsc', text)]), 'a/b: already registered\n')
  assert.deepEqual(JSON.parse(await ottla(['schema', 'get', 'a/b'])), JSON.parse(text))
  const changed = file('changed.avsc', avro({ book: 'string', buyer: 'string' }))
  assert.match(await ottla(['schema', 'check', 'a/b', changed], { code: 1 }), /incompatible\n.*buyer/)
  assert.match(
    await ottla(['schema', 'check', 'new', file('bad.avsc', avro({ a: 'text' }))], { code: 1 }),
    /invalid\n.*text/,
  )
  assert.match(await ottla(['schema', 'list', '--registry', cluster.registryUrl]), /^a\/b$/m)
  assert.equal(await ottla(['schema', 'delete', 'a/b']), 'Soft-deleted 1 version of a/b: 1\n')
  await ottla(['schema', 'list', 'a/b'], { code: 4 })
  await ottla(['schema', 'check', 'a/b', changed, '--registry', `http://${cluster.bootstrap}/other`], { code: 3 })
})

test('registers a .proto file together with its imports, and checks compatibility after both have changed', async () => {
  const money = (fields: string): string => file('money.proto', `syntax = "proto3"; package shop; ${fields}`)
  const invoice = (fields: string): string =>
    file(
      'invoice.proto',
      `syntax = "proto3"; import "money.proto"; import "google/protobuf/timestamp.proto"; message Invoice { ${fields} }`,
    )
  money('message Money { int64 cents = 1; }')
  const registered = await ottla(['schema', 'register', 'invoices-value', invoice('shop.Money total = 1;')])
  assert.match(registered, /^money.proto +1 .*\ninvoices-value +1 /m)
  const line = '{"total":{"cents":9007199254740993}}\n'
  await ottla(['produce', 'invoices', '--schema', 'latest'], { file: line })
  assert.equal(await ottla(['consume', 'invoices', '--decode']), line)

  money('message Money { int64 cents = 1; } message Tax {}')
  const compatible = await ottla([
    'schema',
    'check',
    'invoices-value',
    invoice('shop.Money total = 1; shop.Tax tax = 2;'),
  ])
  assert.equal(compatible, 'money.proto: compatible\ninvoices-value: compatible\n')
  const rejected = await ottla(['schema', 'register', 'invoices-value', invoice('shop.Tax total = 1;')], { code: 1 })
  assert.match(rejected, /Nothing was registered.\ninvoices-value: incompatible/)
  assert.equal(JSON.parse(await ottla(['schema', 'list', 'money.proto', '--json'])).length, 1)
})

test('produce encodes JSON and reports an invalid line, and consume decodes only records that have a schema', async () => {
  await ottla(['schema', 'register', 'orders-value', file('order.avsc', avro({ id: 'long', cover: 'bytes' }))])
  const input =
    '{"key":"k","value":{"id":9223372036854775807,"cover":{"base64":"aGk="}}}\n\n{"value":null}\n{"value":{"id":"x"}}\n'
  const failure = await ottla(['produce', 'orders', '--json', '--schema', 'orders-value@1'], { file: input, code: 1 })
  assert.match(failure, /Line 4: the value does not match its schema/)
  await ottla(['produce', 'orders'], { file: 'plain\n' })
  const lines = (await ottla(['consume', 'orders', '--decode', '--json'])).trimEnd().split('\n')
  assert.deepEqual(
    lines.map((line) => /"key":.*(?=,"headers")/.exec(line)![0]),
    [
      '"key":"k","value":{"id":9223372036854775807,"cover":"hi"}',
      '"key":null,"value":null',
      '"key":null,"value":"plain"',
    ],
  )
  assert.match(await ottla(['consume', 'orders', '-n', '1', '--json']), /"value":\{"base64":"AAAA/)
})
