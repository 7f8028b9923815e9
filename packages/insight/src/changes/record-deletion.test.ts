import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteRecords } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { FIRST, onTwoBrokers, reasonOf, type TwoBrokers } from '@ottla/client/testing/two-brokers.ts'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { DeleteRecords } from '@ottla/protocol/apis/21-delete-records.ts'
import { executeRecordDeletion, planRecordDeletion } from './record-deletion.ts'

const END = { kind: 'end' } as const
const time = (timeMs: number) => ({ kind: 'time', timeMs }) as const
const offset = (at: number) => ({ kind: 'offset', offset: at }) as const

type Plan = Awaited<ReturnType<typeof planRecordDeletion>>

/** Such as `0<2, 1 REASON`: partition 0 below offset 2, and a failure of partition 1. */
function textOf({ deletions, failed }: Pick<Plan, 'deletions' | 'failed'>): string {
  const failures = failed.map(({ part, error }) => `${part.partition} ${reasonOf(error)}`)
  return [...deletions.map(({ partition, before }) => `${partition}<${before}`), ...failures].join(', ')
}

test(
  'a plan stays within each partition, and changes nothing',
  onTwoBrokers(async ({ client, fill, starts }) => {
    await fill('a')
    await deleteRecords(client, [{ topic: 'a', partition: 1, beforeOffset: 2 }])
    for (const [request, expected] of [
      [{ before: END }, '0<4, 1<4'],
      [{ before: END, partitions: [1] }, '1<4'],
      [{ before: offset(1), partitions: [1, 0] }, '0<1, 1<2'],
      [{ before: offset(4) }, '0<4, 1<4'],
      [{ before: time(1_000) }, '0<0, 1<2'],
      [{ before: time(3_000) }, '0<2, 1<2'],
      [{ before: time(3_001) }, '0<3, 1<3'],
      [{ before: time(4_001) }, '0<4, 1<4'],
    ] as const)
      assert.equal(textOf(await planRecordDeletion(client, 'a', request)), expected, JSON.stringify(request))
    await using producer = new Producer(client)
    await producer.send('a', { partition: 0, value: 'x' })
    await assert.rejects(planRecordDeletion(client, 'a', { before: offset(5) }), /offset: partition 1 ends at 4$/)
    await assert.rejects(planRecordDeletion(client, 'b', { before: END }), { error: 'UNKNOWN_TOPIC_OR_PARTITION' })
    assert.equal(await starts('a'), '0 2')
  }),
)

test(
  'a plan names a partition that fails in any lookup, or has no leader',
  onTwoBrokers(async ({ client, fill, faults, stopSecond }) => {
    await fill('a')
    const plan = async () => textOf(await planRecordDeletion(client, 'a', { before: time(3_000) }))
    for (const timestamp of [-2, -1, 3_000]) {
      faults.reject(ListOffsets, ({ topics }, at) => at === FIRST && topics[0]!.partitions[0]!.timestamp === timestamp)
      assert.equal(await plan(), '1<2, 0 planted')
    }
    faults.clear()
    await stopSecond()
    assert.equal(await plan(), '0<2, 1 LEADER_NOT_AVAILABLE')
  }),
)

test(
  'records that arrive during the planning neither fail the plan nor join it',
  onTwoBrokers(async ({ client, fill, append, faults }) => {
    for (const before of [END, time(6_000)]) {
      await fill(before.kind)
      faults.on(ListOffsets, async ({ topics }, send) => {
        const response = await send()
        if (topics[0]!.partitions[0]!.timestamp === -1) await append(before.kind, [5_000, 6_000])
        return response
      })
      assert.equal(textOf(await planRecordDeletion(client, before.kind, { before, partitions: [0] })), '0<4')
    }
  }),
)

test(
  'a leader election delays a plan, and does not make it stale',
  onTwoBrokers(async (fixture) => {
    await fixture.fill('a')
    fixture.faults.on(Metadata, async (_, send) => {
      const response = await send()
      for (const { partitions } of response.topics) Object.assign(partitions[1]!, { leaderId: -1 })
      return response
    })
    await fixture.client.metadata.refresh()
    fixture.time.after(3_000, () => fixture.faults.clear())
    await executeRecordDeletion(fixture.client, await planRecordDeletion(fixture.client, 'a', { before: END }))
    assert.equal(await fixture.starts('a'), '4 4')
  }),
)

const RECREATED = 'Cannot delete records of "a": the topic has been recreated in the meantime'

const CASES: [event: string, act: (cluster: TwoBrokers) => unknown, result: string, starts: string][] = [
  ['older records arrive', (fixture) => fixture.append('a', [1]), '0<2, 1<2', '2 2'],
  [
    'more is deleted',
    (fixture) => deleteRecords(fixture.client, [{ topic: 'a', partition: 1, beforeOffset: 3 }]),
    '0<2, 1<3',
    '2 3',
  ],
  ['a response is lost', (fixture) => fixture.faults.loseResponse(DeleteRecords), '0<2, 1<2', '2 2'],
  [
    'the first leader fails',
    (fixture) => fixture.faults.reject(DeleteRecords, (_, at) => at === FIRST),
    '1<2, 0 planted',
    '0 2',
  ],
  ['a partition loses its leader', (fixture) => fixture.stopSecond(), '0<2, 1 LEADER_NOT_AVAILABLE', '2'],
  [
    'the permission is revoked',
    (fixture) => fixture.deny('delete topic a'),
    '0 TOPIC_AUTHORIZATION_FAILED, 1 TOPIC_AUTHORIZATION_FAILED',
    '0 0',
  ],
  ['the topic is recreated', (fixture) => fixture.recreate('a'), `0 ${RECREATED}, 1 ${RECREATED}`, '0 0'],
]

for (const [event, act, result, starts] of CASES) {
  test(
    `a deletion reports each partition if ${event} after the plan`,
    onTwoBrokers(async (fixture) => {
      await fixture.fill('a')
      const plan = await planRecordDeletion(fixture.client, 'a', { before: time(3_000) })
      await act(fixture)
      const { done, failed } = await executeRecordDeletion(fixture.client, {
        ...plan,
        deletions: plan.deletions.toReversed(),
      })
      assert.equal(textOf({ deletions: done, failed }), result)
      assert.equal(await fixture.starts('a', [...starts.split(' ').keys()]), starts)
    }),
  )
}

test(
  'the outcome is unknown if a leader stops before its response, but not if it had stopped before the request',
  onTwoBrokers(async ({ client, fill, faults, stopSecond }) => {
    await fill('a')
    const plan = await planRecordDeletion(client, 'a', { before: END, partitions: [1] })
    faults.loseResponse(DeleteRecords, stopSecond)
    for (const expected of [true, false])
      assert.equal((await executeRecordDeletion(client, plan)).failed[0]?.mayBeDone, expected)
  }),
)

test(
  'a retry spares a topic that was recreated after the first attempt',
  onTwoBrokers(async ({ client, fill, recreate, faults, starts }) => {
    await fill('a')
    const plan = await planRecordDeletion(client, 'a', { before: END, partitions: [0] })
    faults.loseResponse(DeleteRecords, () => recreate('a'))
    const { done, failed } = await executeRecordDeletion(client, { ...plan, topicId: undefined })
    assert.deepEqual([textOf({ deletions: done, failed }), await starts('a')], [`0 ${RECREATED}`, '0 0'])
  }),
)
