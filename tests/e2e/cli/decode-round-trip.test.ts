import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SchemaRegistry } from '@ottla/client/registry'
import { TestCluster } from '@ottla/testing'
import { ottlaAt } from '../../support/ottla-command.ts'

test('produce accepts what consume --decode prints, and stores the same bytes', async () => {
  await using cluster = await TestCluster.start()
  const ottla = ottlaAt(cluster.bootstrap)
  const samples = ['', 'hi', '0x01', 'aGk=', '\ufeffé', [0, 255]].map((one) => Buffer.from(one as string))
  const numbers = [Number.NaN, Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY, 1e20, -0, 0.5]
  const registry = new SchemaRegistry({ url: cluster.registryUrl })
  const hash = { type: 'fixed', name: 'Hash', size: 2 }
  const fields = {
    raw: 'bytes',
    maybe: ['null', 'bytes'],
    either: ['string', 'bytes'],
    hash,
    ratio: ['null', 'double'],
  }
  const proto = 'syntax = "proto3"; message M { bytes raw = 1; map<string, bytes> all_1 = 2; double ratio = 3; }'
  const cases = [
    [
      registry.avro({
        type: 'record',
        name: 'R',
        fields: Object.entries(fields).map(([name, type]) => ({ name, type })),
      }),
      (raw, ratio) => ({ raw, maybe: raw, either: raw, hash: Buffer.from('hi'), ratio }),
    ],
    [registry.avro('bytes'), (raw) => raw],
    [registry.protobuf(proto), (raw, ratio) => ({ raw, all1: { raw }, ratio })],
  ] satisfies [unknown, (raw: Buffer, ratio: number) => unknown][]
  for (const [index, [format, sample]] of cases.entries()) {
    const topic = `round-trip-${index}`
    const stored: Buffer[] = []
    for (const [at, raw] of samples.entries())
      stored.push(Buffer.from(await format.encode(sample(raw, numbers[at]!), { topic, part: 'value', headers: [] })))
    const lines = stored.map((bytes) => JSON.stringify({ value: { base64: bytes.toString('base64') } }))
    await ottla(['produce', topic, '--json'], { file: lines.join('\n') })
    const decoded = await ottla(['consume', topic, '--decode'])
    await ottla(['produce', `${topic}-copy`, '--schema', `${topic}-value`], { file: decoded })
    const [original, copy] = await Promise.all([topic, `${topic}-copy`].map((one) => ottla(['consume', one, '--json'])))
    assert.deepEqual(copy!.match(/"value":.*/g), original!.match(/"value":.*/g))
    const sizes = await ottla(['consume', topic, '--decode', '--format', '%S,'])
    assert.equal(sizes, stored.map(({ length }) => `${length},`).join(''))
  }
})
