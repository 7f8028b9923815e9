import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { DeleteRecords } from '@ottla/protocol/apis/21-delete-records.ts'
import { alterGroupOffsets } from '../admin/group-offsets.ts'
import { AssignedConsumer } from '../consumer/assigned-consumer.ts'
import { addDeadJobs, addDeadLetter } from '../testing/dead-jobs.ts'
import { onTwoBrokers, reasonOf, SECOND, type TwoBrokers } from '../testing/two-brokers.ts'
import { countJobs } from './job-counts.ts'
import { moveDeadJobs, retryDeadJobs } from './retry-dead-jobs.ts'

async function valuesIn({ client, time }: TwoBrokers, topic: string): Promise<string> {
  // The markers of a transaction are written after its commit has returned.
  await time.sleep(100)
  const assignments = [0, 1].map((partition) => ({ topic, partition, from: 'beginning', until: 'end' }) as const)
  await using reader = await AssignedConsumer.open(client, { assignments, isolation: 'read_committed' })
  return (await Array.fromAsync(reader.records(), ({ value }) => `${value ?? '-'}`)).sort().join('')
}

const failAfterCommit = ({ faults }: TwoBrokers) =>
  faults.reject(DeleteRecords, ({ topics }) => topics[0]!.partitions[0]!.offset > 0)

const CASES: [event: string, act: (fixture: TwoBrokers) => unknown, result: RegExp, jobs: string, dead: string][] = [
  ['a letter has no value', (fixture) => addDeadLetter(fixture.client, { value: null }), /^4 1 done/, 'abcd', '-'],
  [
    'a letter is of another topic',
    (fixture) => addDeadLetter(fixture.client, { topic: 'other' }),
    /^4 1 done/,
    'abcd',
    'e',
  ],
  [
    'a letter is of another group',
    (fixture) => addDeadLetter(fixture.client, { group: 'other' }),
    /^2 0 .*group "other"/,
    'ab',
    'cde',
  ],
  [
    'a letter arrives meanwhile',
    (fixture) => fixture.faults.before(DeleteRecords, () => addDeadLetter(fixture.client, {})),
    /^4 0 done/,
    'abcd',
    'e',
  ],
  ['a deletion fails', failAfterCommit, /^2 0 planted/, 'ab', 'abcd'],
  ['deleting is denied', (fixture) => fixture.deny('delete topic q.dead'), /^TOPIC_AUTHORIZATION_FAILED/, '', 'abcd'],
  ['writing is denied', (fixture) => fixture.deny('write topic q'), /^TOPIC_AUTHORIZATION_FAILED/, '', 'abcd'],
  [
    'a letter that must stay cannot be appended again',
    (fixture) => addDeadLetter(fixture.client, { value: null }).then(() => fixture.deny('write topic q.dead')),
    /^2 0 TOPIC_AUTHORIZATION_FAILED/,
    'ab',
    '-cd',
  ],
  ['a leader fails', (fixture) => fixture.faults.reject(ListOffsets, (_, at) => at === SECOND), /^planted/, '', 'abcd'],
]

for (const [event, act, result, jobs, dead] of CASES) {
  test(
    `retrying dead jobs loses none, and reports what it has done, if ${event}`,
    onTwoBrokers(async (fixture) => {
      await addDeadJobs(fixture.client)
      await act(fixture)
      const moving = moveDeadJobs(fixture.client, 'q', {})
      assert.match(
        await moving.then(({ retried, kept, error }) => `${retried} ${kept} ${reasonOf(error)}`, reasonOf),
        result,
      )
      fixture.faults.clear()
      assert.deepEqual([await valuesIn(fixture, 'q'), await valuesIn(fixture, 'q.dead')], [jobs, dead])
    }),
  )
}

test(
  'a later call completes a failed one, repeats no job, and counts its limit across partitions',
  onTwoBrokers(async (fixture) => {
    await addDeadJobs(fixture.client)
    failAfterCommit(fixture)
    await assert.rejects(retryDeadJobs(fixture.client, 'q', { countMax: 1 }), /planted/)
    fixture.faults.clear()
    assert.deepEqual(await retryDeadJobs(fixture.client, 'q', { countMax: 2 }), { retried: 2, kept: 0 })
    assert.deepEqual([await valuesIn(fixture, 'q'), await valuesIn(fixture, 'q.dead')], ['abc', 'd'])
    await assert.rejects(retryDeadJobs(fixture.client, 'q', { countMax: 0 }), /positive integer/)
    await assert.rejects(retryDeadJobs(fixture.client, 'other'), /needs the settings/)
  }),
)

const only = ({ client }: TwoBrokers, partition: number, offset: number) =>
  moveDeadJobs(client, 'q', { only: { partition, offset } })

test(
  'a single job is retried once, and the other letters keep their order, time and count',
  onTwoBrokers(async (fixture) => {
    const { client, time } = fixture
    await addDeadJobs(client)
    await addDeadLetter(client, {})
    const letters = async () => {
      await time.sleep(100)
      const assignments = [{ topic: 'q.dead', partition: 1, from: 'beginning', until: 'end' }] as const
      await using reader = await AssignedConsumer.open(client, { assignments })
      return await Array.fromAsync(reader.records(), ({ value, timestampMs }) => `${value} ${timestampMs}`)
    }
    const state = async () => [await valuesIn(fixture, 'q'), (await countJobs(client, 'q')).dead]
    const [c, , e] = await letters()
    assert.deepEqual(await only(fixture, 1, 1), { retried: 1, kept: 0, error: null })
    assert.deepEqual(
      [await letters(), await state()],
      [
        [c, e],
        ['d', 4],
      ],
    )
    // These are the job again, an old position, the marker, the end, and a missing partition.
    for (const [partition, offset] of [
      [1, 1],
      [1, 2],
      [1, 5],
      [1, 6],
      [2, 0],
    ] as const)
      await assert.rejects(only(fixture, partition, offset), { error: 'RESOURCE_NOT_FOUND' })
    await addDeadLetter(client, { value: 'f' })
    assert.deepEqual(await retryDeadJobs(client, 'q', { countMax: 3 }), { retried: 3, kept: 0 })
    assert.deepEqual(await state(), ['abcd', 2])
    await only(fixture, 1, 6)
    assert.deepEqual([await letters(), await state()], [[e], ['abcdf', 1]])
    await only(fixture, 1, 7)
    assert.deepEqual(await state(), ['abcdef', 0])
  }),
)

test(
  'a retry of a single job that another call overtakes duplicates no letter',
  onTwoBrokers(async (fixture) => {
    await addDeadJobs(fixture.client)
    const outcomes = await Promise.allSettled([
      only(fixture, 0, 1),
      fixture.time.sleep(5).then(() => only(fixture, 0, 1)),
    ])
    assert.equal(outcomes.filter(({ status }) => status === 'fulfilled').length, 1)
    await retryDeadJobs(fixture.client, 'q')
    assert.deepEqual([await valuesIn(fixture, 'q'), (await countJobs(fixture.client, 'q')).dead], ['abcd', 0])
  }),
)

test(
  'dead jobs are requeued unasked only if no other group reads their topic',
  onTwoBrokers(async (fixture) => {
    const { client } = fixture
    await addDeadJobs(client)
    await alterGroupOffsets(client, 'alerts', { offsets: [{ topic: 'q.dead', partition: 0, offset: 0 }] })
    await retryDeadJobs(client, 'q', { countMax: 1 })
    await alterGroupOffsets(client, 'audit', { offsets: [{ topic: 'q', partition: 0, offset: 0 }] })
    await assert.rejects(retryDeadJobs(client, 'q'), /"q" is also read by audit\. .*reach: 'all'/)
    assert.equal(await valuesIn(fixture, 'q'), 'a')
    assert.deepEqual(await retryDeadJobs(client, 'q', { reach: 'all' }), { retried: 3, kept: 0 })
  }),
)
