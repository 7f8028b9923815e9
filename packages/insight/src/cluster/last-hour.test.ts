import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics, deleteTopics } from '@ottla/client/admin'
import { onTwoBrokers, type TwoBrokers } from '@ottla/client/testing/two-brokers.ts'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { ClusterMemory } from '../cluster-memory.ts'
import { allTopics } from './cluster-state.ts'
import { lastHour } from './last-hour.ts'

const remove = ({ client }: TwoBrokers) => deleteTopics(client, ['b'])

const CASES: [event: string, act: (fixture: TwoBrokers) => unknown, records: number][] = [
  ['was deleted after the listing', remove, 2],
  [
    'is deleted between the lookups of the ends and of the past',
    (fixture) =>
      fixture.faults.on(ListOffsets, async ({ topics }, send) => {
        if (topics[0]!.partitions[0]!.timestamp >= 0) await remove(fixture)
        return await send()
      }),
    2,
  ],
  [
    'was recreated with fewer partitions',
    (fixture) => remove(fixture).then(() => createTopics(fixture.client, [{ name: 'b' }])),
    2,
  ],
  ['stays', () => {}, 4],
]

for (const [event, act, records] of CASES) {
  test(
    `the traffic has the records of the existing topics, without a delay, if a topic ${event}`,
    onTwoBrokers(async (fixture) => {
      const { client, time } = fixture
      await fixture.fill('a', 'b')
      for (const topic of ['a', 'b']) await fixture.append(topic, [time.wallMs() - 600_000])
      const access = { client, memory: new ClusterMemory(time) }
      await allTopics(access)
      await act(fixture)
      const startMs = time.monotonicMs()
      const { recordsPerSecond } = (await lastHour(access, [])).traffic!
      assert.equal(Math.round(60 * recordsPerSecond.reduce((sum, rate) => sum + rate)), records)
      assert.ok(time.monotonicMs() - startMs < 1000)
    }),
  )
}
