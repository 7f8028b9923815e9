import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { type MetadataImage, NO_CONTROLLER } from '@ottla/metadata'
import { call, contextOf, type Denied, errorsOf } from '../testing/admin-fixture.ts'
import { clusterImage } from '../testing/plan-image.ts'
import { describeQuorum, REVISION_WAIT_MS_MAX } from './55-describe-quorum.ts'
import { describeRevision } from './10023-describe-revision.ts'

const IMAGE: MetadataImage = {
  ...clusterImage([], { brokers: [1, 2, 3, 4], fenced: [4] }),
  revision: 100,
  controllerId: 2,
  controllerEpoch: 7,
}
const METADATA = { topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }

interface Cluster {
  readonly image?: MetadataImage | null
  /** The response of each broker other than 1, which handles the request. */
  readonly revisions?: { readonly [id: number]: number | 'hangs' }
  readonly topics?: readonly (typeof METADATA)[]
  readonly version?: number
  readonly denied?: Denied
}

async function send({ image = IMAGE, revisions = {}, topics = [METADATA], version = 2, denied = [] }: Cluster) {
  const time = new FakeTime()
  const handler = describeQuorum({
    brokerId: 1,
    clock: time,
    timers: time,
    confirmedImage: async () => image,
    revisionOf: async (id) => (revisions[id] === 'hangs' ? await deferred<null>().promise : (revisions[id] ?? null)),
  })
  const startMs = time.monotonicMs()
  const reply = await time.until(call(handler, { version, request: { topics }, denied }))
  const partition = reply.topics[0]?.partitions[0]
  const states = [...(partition?.currentVoters ?? []), ...(partition?.observers ?? [])]
  const rows = states.map(({ replicaId, logEndOffset, lastFetchTimestamp, lastCaughtUpTimestamp }) => {
    const isNow = [lastFetchTimestamp, lastCaughtUpTimestamp].map((timeMs) => timeMs === time.wallMs())
    return [replicaId, logEndOffset, ...isNow].join(' ')
  })
  return { reply, partition: partition!, rows, waitedMs: time.monotonicMs() - startMs }
}

for (const version of [0, 1, 2]) {
  test(`version ${version} reports the controller as the leader, and every broker as a voter`, async () => {
    const { partition, waitedMs } = await send({ version, revisions: { 2: 100, 3: 100 } })
    assert.deepEqual([partition.leaderId, partition.leaderEpoch, partition.highWatermark, waitedMs], [2, 7, 100, 0])
    const ids = [partition.currentVoters, partition.observers].map((states) => states.map((one) => one.replicaId))
    assert.deepEqual(ids, [[1, 2, 3, 4], []])
  })
}

test('a broker has the revision that it reports, and none if it does not respond', async () => {
  const { rows } = await send({ revisions: { 2: 100, 3: 93 } })
  assert.deepEqual(rows, ['1 100 true true', '2 100 true true', '3 93 true false', '4 -1 false false'])
})

test('no broker has a negative lag, even if it is ahead or the controller does not respond', async () => {
  const { rows, waitedMs } = await send({ revisions: { 2: 'hangs', 3: 105 } })
  assert.deepEqual(rows, ['1 100 true true', '2 100 false false', '3 100 true true', '4 -1 false false'])
  assert.equal(waitedMs, REVISION_WAIT_MS_MAX)
})

test('fails while the metadata store does not respond, or no controller is elected', async () => {
  await assert.rejects(send({ image: null }), { error: 'REQUEST_TIMED_OUT' })
  const { partition } = await send({ image: { ...IMAGE, controllerId: NO_CONTROLLER } })
  assert.deepEqual(errorsOf([partition]), ['NOT_LEADER_OR_FOLLOWER'])
})

test('only partition 0 of the metadata topic can be described', async () => {
  const [other, second] = [
    { ...METADATA, topicName: 't' },
    { ...METADATA, partitions: [{ partitionIndex: 1 }] },
  ]
  for (const topics of [[other], [second], [METADATA, other]])
    assert.deepEqual(errorsOf([(await send({ topics })).partition]), ['UNKNOWN_TOPIC_OR_PARTITION'])
})

test('DescribeQuorum needs Describe on the cluster, and DescribeRevision needs ClusterAction', async () => {
  const denial = { error: 'CLUSTER_AUTHORIZATION_FAILED' }
  await assert.rejects(send({ denied: [['describe', 'cluster', 'kafka-cluster']] }), denial)
  const { handle } = describeRevision({ image: () => IMAGE, settingsRevision: () => 7 })
  assert.deepEqual(handle(contextOf(0), {}), { errorCode: 0, revision: 100, settingsRevision: 7 })
  assert.throws(() => handle(contextOf(0, [['clusterAction', 'cluster', 'kafka-cluster']]), {}), denial)
})
