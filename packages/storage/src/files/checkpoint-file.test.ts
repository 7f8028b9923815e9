import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LogFixture } from '../testing/log-fixture.ts'
import { OffsetCheckpoint } from './checkpoint-file.ts'

const PARTITIONS = ['t', 'u'].flatMap((topic) => [0, 1].map((partition) => [topic, partition] as const))

test('each partition of each topic keeps its own offset when another is removed, and after a restart', async () => {
  const fixture = new LogFixture()
  fixture.disk.makeDirectory('/logs')
  const load = () => OffsetCheckpoint.load(fixture, '/logs', 'offsets')
  const checkpoint = load()
  for (const [at, [topic, partition]] of PARTITIONS.entries()) checkpoint.set(topic, partition, 10 + at)
  checkpoint.remove('t', 0)
  await fixture.finished(checkpoint.flush())
  for (const one of [checkpoint, load()])
    assert.deepEqual(
      PARTITIONS.map(([topic, partition]) => one.get(topic, partition)),
      [undefined, 11, 12, 13],
    )
})
