/** Moves the replicas of each kind of topic back and forth between two log directories while records arrive. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AlterReplicaLogDirs } from '@ottla/protocol/apis/34-alter-replica-log-dirs.ts'
import { batchesIn, readRecords } from '@ottla/protocol/records'
import { BrokerFixture, batchOf, fetchOne, produceError } from '../testing/broker-fixture.ts'
import { TIERED_BROKER } from '../testing/tiered-broker.ts'

const SETTINGS = {
  ...TIERED_BROKER,
  'log.dirs': '/one,/two',
  'diskless.merge.interval.ms': '2000',
  'log.cleaner.backoff.ms': '500',
}
const KEYS = 24

for (const [kind, configs] of Object.entries({
  tiered: { 'remote.storage.enable': 'true', 'local.retention.bytes': '1' },
  diskless: { 'remote.storage.enable': 'true', 'diskless.enable': 'true' },
  compacted: { 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0' },
})) {
  test(`a ${kind} partition keeps its records through repeated moves and a restart`, async () => {
    const first = await BrokerFixture.start({ settings: SETTINGS })
    const { time } = first
    await first.createTopic(await first.connect(), 't', { configs: { 'internal.segment.bytes': '1000', ...configs } })
    const client = await first.connect({ allowsDelay: true })
    for (let key = 0; key < KEYS; key++) {
      const batch = batchOf({
        records: [{ key: `${key}`, value: 'v'.repeat(400) }],
        producerId: 7,
        producerEpoch: 0,
        baseSequence: key,
      })
      if (key % 4 === 3) {
        const path = key % 8 === 3 ? '/two' : '/one'
        await time.until(
          client.request(AlterReplicaLogDirs, 2, { dirs: [{ path, topics: [{ name: 't', partitions: [0] }] }] }),
        )
      }
      while ((await time.until(produceError(client, batch))) !== 'NONE') await time.run(100)
      await time.run(700)
    }
    const events = first.logger.lines.filter(
      ({ level, fields }) => level === 'warn' || level === 'error' || fields.event === 'replica.moved',
    )
    assert.deepEqual(
      events.map(({ fields }) => fields.event),
      Array(KEYS / 4).fill('replica.moved'),
    )
    await using fixture = await first.restart()
    await time.run(2000)
    const reader = await fixture.connect({ allowsDelay: true })
    const keys: number[] = []
    for (let fetches = 0; keys.length < KEYS && fetches < 2 * KEYS; fetches++) {
      const { records } = await time.until(fetchOne(reader, { offset: keys.length, maxWaitMs: 500 }))
      for (const batch of batchesIn(records!)) keys.push(...readRecords(batch).map(({ key }) => Number(key)))
    }
    assert.deepEqual(keys, [...Array(KEYS).keys()])
  })
}
