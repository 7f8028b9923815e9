import assert from 'node:assert/strict'
import { test } from 'node:test'
import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { PartitionMap } from '../partition/partition-map.ts'
import { batchOf } from '../testing/broker-fixture.ts'
import { ORDERS, recordedClients, sender } from '../testing/client-activity-fixture.ts'
import { CLIENT_ENTRIES_MAX } from './client-activity.ts'

const BATCH = { name: '', index: 0, acks: 1, records: batchOf() }

test('a request of a known client allocates nothing', (t) => {
  const { clients, entries } = recordedClients()
  const session = new PartitionMap()
  session.set(ORDERS.id, 0, null)
  const idempotent = { ...BATCH, acks: -1, records: batchOf({ producerId: 1e12, producerEpoch: 0, baseSequence: 0 }) }
  const fetched = { topicId: ORDERS.id, topicName: '' }
  const shared = [{ id: fetched, topicId: ORDERS.id, row: { errorCode: 0, records: [BATCH.records] } }]
  const senders = [1, 2].map((connectionId) => sender({ connectionId, clientId: `c${connectionId}`, receivedMs: 0.5 }))
  const requests = 100_000
  const allocatedBytes = (): number => {
    const before = getHeapStatistics().total_allocated_bytes
    for (let i = 0; i < requests; i++) {
      const context = senders[i & 1]!
      context.receivedMs += 1.25
      clients.of(context)!.wrote(ORDERS, i & 2 ? BATCH : idempotent, 0)
      clients.of(context)!.fetches(session, true, context)
      clients.of(context)!.read(fetched, 1_000_000, 0)
      clients.of(context)!.fetchesShared('g', shared)
      clients.of(context)!.readShared(shared)
    }
    return getHeapStatistics().total_allocated_bytes - before
  }
  // V8 allocates numbers until it has optimized the code. One allocation for each request would take 1.6 MB.
  let bytes = allocatedBytes()
  for (let round = 0; round < 100 && bytes >= requests; round++) bytes = allocatedBytes()
  t.diagnostic(`${bytes} bytes for ${requests} requests of each kind, with the measurement's own`)
  assert.ok(bytes < requests, `${bytes} bytes`)
  assert.equal(entries().length, 10)
})

test("a flood of the longest names stays within 50 MiB, and leaves another user's entries", (t) => {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc')
  setFlagsFromString('--no-expose-gc')
  const heapBytes = (): number => collect() ?? getHeapStatistics().used_heap_size
  const { clients, entries } = recordedClients()
  clients.of(sender({ principal: 'User:ann', clientId: 'nightly' }))!.wrote(ORDERS, BATCH, 0)
  const before = heapBytes()
  const flooder = sender({ connectionId: 2, principal: `User:${'账'.repeat(300)}` })
  Object.assign(flooder, { clientSoftwareName: 'n'.repeat(256), clientSoftwareVersion: 'v'.repeat(256) })
  for (let i = 0; i < CLIENT_ENTRIES_MAX + 1_000; i++) {
    const long = `${i}`.padEnd(1_000, '账')
    clients.of({ ...flooder, clientId: long, receivedMs: i })!.readsForGroup(long, long)
  }
  const mebibytes = (heapBytes() - before) / 2 ** 20
  t.diagnostic(`${mebibytes.toFixed(1)} MiB`)
  assert.ok(mebibytes < 50, `${mebibytes} MiB`)
  assert.deepEqual([entries().length, entries()[0]!.client.name.clientId], [CLIENT_ENTRIES_MAX, 'nightly'])
})
