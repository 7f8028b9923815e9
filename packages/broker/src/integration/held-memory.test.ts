/**
 * Measures process-wide buffer memory while clients try to maximize the broker's memory usage. This also catches
 * allocations outside the budgets, anywhere in the code.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { usedBufferBytes } from '@ottla/base/testing/held-objects.ts'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { BrokerFixture, batchOf, fetchRequest, produceOne } from '../testing/broker-fixture.ts'
import type { RawClient } from '../testing/raw-client.ts'

const MEBIBYTE = 1_048_576
const CLIENTS = 100
/** Each of the broker's memory budgets is an eighth of this size. */
const MEMORY_BYTES = 64 * MEBIBYTE
const BATCHES = 30
const BATCH_BYTES = 900_000
/**
 * The budgets for requests, responses and log tails, plus an allowance for the in-memory network's copies of sent data.
 */
const HELD_BYTES_MAX = (3 / 8) * MEMORY_BYTES + MEMORY_BYTES / 8

const KINDS: readonly [what: string, act: (client: RawClient, index: number) => void][] = [
  ['fetch old records and do not read them', (client) => client.send(Fetch, 12, fetchRequest())],
  [
    'fetch different records and do not read them',
    (client, index) => client.send(Fetch, 12, fetchRequest({ offset: index % BATCHES })),
  ],
  [
    'fetch all records and do not read them',
    (client) => client.send(Fetch, 12, fetchRequest({ partitionMaxBytes: 50_000_000 })),
  ],
  ['send only part of a large request', (client) => client.write(beginningOf(MEBIBYTE))],
  ['send only part of a high-priority request', (client) => client.write(beginningOf(100_000, Fetch.key))],
]

function beginningOf(bytes: number, apiKey = 0): Buffer {
  const beginning = Buffer.alloc(20_000)
  beginning.writeInt32BE(bytes)
  beginning.writeInt16BE(apiKey, 4)
  return beginning
}

for (const [what, act] of KINDS) {
  test(`broker memory stays within its budgets with a hundred clients that ${what}`, async () => {
    await using fixture = await BrokerFixture.start({ memoryBytes: MEMORY_BYTES })
    const producer = await fixture.connect()
    await fixture.createTopic(producer, 't')
    const records = batchOf({ records: [{ value: Buffer.alloc(BATCH_BYTES) }] })
    for (let i = 0; i < BATCHES; i++) await produceOne(producer, records)
    const clients = await Promise.all(Array.from({ length: CLIENTS }, () => fixture.connect()))
    const before = usedBufferBytes()
    for (const [index, client] of clients.entries()) {
      client.pause()
      act(client, index)
    }
    await fixture.time.settle()
    const held = usedBufferBytes() - before
    assert.ok(held <= HELD_BYTES_MAX, `${Math.round(held / MEBIBYTE)} MiB`)
    for (const client of clients) client[Symbol.dispose]()
  })
}
