import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PartitionsFixture } from '../../testing/partitions-fixture.ts'
import type { RemoteRecords } from '../remote/remote-records.ts'

const RETAINED = {
  'internal.segment.bytes': '200',
  'retention.time.basis': 'timestamp',
  'retention.ms': '1000',
  'retention.share.group': 'g',
}
const TIERED = { 'remote.storage.enable': 'true' }

/** The log has three expired segments and a fresh one. `copiedEnd` is null on a broker without an object store. */
for (const [rule, configs, copiedEnd, reported, firstLocal] of [
  ['expired segments are only reported', {}, null, [3], 0],
  ['retention.bytes still deletes', { 'retention.bytes': '400' }, null, [3], 1],
  ['a tiered topic without an object store keeps expired segments', TIERED, null, [3], 0],
  ['a tiered topic deletes the local copies of uploaded segments', TIERED, 2, [], 2],
] as const) {
  test(`with retention.share.group, ${rule}`, async () => {
    const one = new PartitionsFixture()
    const remote = { copiedEndOffset: async () => copiedEnd, close: () => {}, recoverSoon: () => {} } as RemoteRecords
    const remoteStorage = () => (copiedEnd === null ? null : { open: () => ({ remote, diskless: null }) })
    await one.open([{ id: 'T', configs: { ...RETAINED, ...configs } }], { remoteStorage })
    const partition = one.find('T')
    if (partition.recovery.isActive) partition.tiering.recovery.end()
    for (const ageMs of [5_000, 5_000, 5_000, 0])
      await one.append(partition, { valueBytes: 100, timestampsMs: [one.time.wallMs() - ageMs] })
    partition.tiering.remoteStartsAt(0)
    const offsets: number[] = []
    one.partitions.onExpired = (_, offset) => offsets.push(offset)
    await one.time.until(one.partitions.retention.check([{ partition, directory: one.directories[0]! }]))
    await one.time.run(10)
    assert.deepEqual([offsets, partition.log.retainedSegments[0]!.baseOffset], [reported, firstLocal])
  })
}
