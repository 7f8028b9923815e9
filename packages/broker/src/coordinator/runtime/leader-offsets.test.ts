import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { MetadataImage, PartitionImage } from '@ottla/metadata'
import type { RequestInputOf } from '@ottla/protocol'
import type { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { LeaderOffsets, type LeaderOffsetsOptions } from './leader-offsets.ts'

test('end offset requests include the leader epoch, because a stale leader may have a shorter log', async () => {
  const partitions = [
    { index: 0, leader: 2, leaderEpoch: 7, isr: [2] },
    { index: 1, leader: 2, leaderEpoch: 9, isr: [2] },
  ]
  const topicsById = new Map([['id', { id: 'id', name: 't', partitions }]])
  const requests: RequestInputOf<typeof ListOffsets>[] = []
  const send = async (_: number, __: unknown, request: RequestInputOf<typeof ListOffsets>) => {
    requests.push(request)
    return {
      topics: [
        {
          partitions: [
            { partitionIndex: 0, errorCode: 0, offset: 5 },
            { partitionIndex: 1, errorCode: 75, offset: -1 },
          ],
        },
      ],
    }
  }
  const offsets = new LeaderOffsets({
    brokerId: 1,
    partitions: { find: () => undefined },
    lines: { send } as unknown as LeaderOffsetsOptions['lines'],
    image: () => ({ topicsById }) as unknown as MetadataImage,
  })
  const of = await offsets.of(new Map([['id', [0, 1]]]), 'log end')
  assert.deepEqual([of('id', 0), of('id', 1)], [5, 'UNKNOWN_LEADER_EPOCH'])
  const epochs = requests[0]!.topics!.flatMap(({ partitions }) => partitions!.map((one) => one.currentLeaderEpoch))
  assert.deepEqual(epochs, [7, 9])
})

type Request = RequestInputOf<typeof ListOffsets>

interface Case {
  readonly which?: Parameters<LeaderOffsets['of']>[1]
  /** Default: broker 2 leads in epoch 7, and is the only one of the replicas 1 to 4 in the ISR. */
  readonly state?: Partial<PartitionImage>
  /** Changes the replica of this broker, which is broker 1. Null if it is not open. */
  readonly own?: object | null
  /** Broker N responds with the offset N0, unless it has one of these problems. */
  readonly problems?: { readonly [brokerId: number]: 'fenced' | 'silent' | 'omits' }
}

const OWN = {
  recovery: { isActive: false },
  leaderEpoch: 7,
  highWatermark: 33,
  logEndOffset: 35,
  log: { isUsable: true, logStartOffset: 31 },
}
const LEADS = { leader: 1, isr: [1] }
const TRUNCATING = { log: { isUsable: false } }
const NONE = 'LEADER_NOT_AVAILABLE'
const [TO_LEADER, TO_3, TO_4] = ['2: as 1, at -1, epoch 7', '3: as -2, at -1, epoch 7', '4: as -2, at -1, epoch 7']

const CASES: [rule: string, Case, offset: number | string, requests: string[]][] = [
  ['the log end ignores replicas that only an unclean election can elect', {}, 20, [TO_LEADER]],
  ['the log end includes the ISR', { state: { isr: [3, 2] } }, 30, [TO_3, TO_LEADER]],
  ['the log end includes the ELR', { state: { elr: [3] } }, 30, [TO_LEADER, TO_3]],
  ['the log end includes the last known ELR', { state: { lastKnownElr: [4] } }, 40, [TO_LEADER, TO_4]],
  ["the log end includes this broker's follower", { state: { isr: [2, 1] } }, 35, [TO_LEADER]],
  ['a shorter follower does not lower the log end', { state: { leader: 1, isr: [1, 3] } }, 35, [TO_3]],
  [
    'a silent follower leaves it unknown',
    { state: { isr: [2, 3] }, problems: { 3: 'silent' } },
    NONE,
    [TO_LEADER, TO_3],
  ],
  [
    'so does a follower in another epoch',
    { state: { isr: [2, 3] }, problems: { 3: 'fenced' } },
    'FENCED_LEADER_EPOCH',
    [TO_LEADER, TO_3],
  ],
  ['so does a response without the partition', { problems: { 2: 'omits' } }, NONE, [TO_LEADER]],
  ["so does this broker's replica before it is open", { state: { isr: [2, 1] }, own: null }, NONE, [TO_LEADER]],
  ['so does its truncation', { state: { isr: [2, 1] }, own: TRUNCATING }, NONE, [TO_LEADER]],
  ['so does its earlier epoch', { state: { isr: [2, 1] }, own: { leaderEpoch: 6 } }, NONE, [TO_LEADER]],
  ['so does its recovery', { state: LEADS, own: { recovery: { isActive: true } } }, NONE, []],
  ['so does its wait for a new epoch', { state: LEADS, own: { isLeader: false } }, NONE, []],
  ['a partition without a leader has no offset', { state: { leader: -1, isr: [], elr: [3] } }, NONE, []],
  [
    "the local start is the leader's",
    { which: 'local start', state: { isr: [2, 3] } },
    20,
    ['2: as 1, at -4, epoch 7'],
  ],
  ["the local start may be this broker's", { which: 'local start', state: LEADS }, 31, []],
  [
    'the high watermark is requested as by a consumer',
    { which: 'high watermark', state: { isr: [2, 3] } },
    20,
    ['2: as -1, at -1, epoch -1'],
  ],
  [
    "this broker's high watermark needs no usable log",
    { which: 'high watermark', state: LEADS, own: TRUNCATING },
    33,
    [],
  ],
]

/** Each of the topics `a` and `b` has these partitions. */
function offsetsOf(states: readonly Partial<PartitionImage>[], { own, problems }: Case = {}) {
  const partitions = states.map((state, index) => ({
    index,
    replicas: [1, 2, 3, 4],
    leader: 2,
    leaderEpoch: 7,
    isr: [2],
    ...state,
  }))
  const topicsById = new Map(['a', 'b'].map((name) => [`id-${name}`, { name, partitions }]))
  const requests: string[] = []
  const send = async (brokerId: number, _: unknown, { replicaId, topics }: Request) => {
    const { timestamp, currentLeaderEpoch } = topics![0]!.partitions![0]!
    requests.push(`${brokerId}: as ${replicaId}, at ${timestamp}, epoch ${currentLeaderEpoch}`)
    const problem = problems?.[brokerId]
    if (problem === 'silent') throw new Error('The request has timed out')
    const resultsOf = ({ name, partitions }: NonNullable<Request['topics']>[number]) =>
      partitions!.map(({ partitionIndex }) => ({
        partitionIndex,
        errorCode: problem === 'fenced' ? 74 : 0,
        offset: (name === 'a' ? 0 : 100) + 10 * brokerId + partitionIndex!,
      }))
    return { topics: topics!.map((topic) => ({ partitions: problem === 'omits' ? [] : resultsOf(topic) })) }
  }
  const find = () => (own === null ? undefined : { ...OWN, isLeader: partitions[0]!.leader === 1, ...own })
  const options = { brokerId: 1, partitions: { find }, lines: { send }, image: () => ({ topicsById }) }
  return { offsets: new LeaderOffsets(options as unknown as LeaderOffsetsOptions), requests }
}

for (const [rule, { which = 'log end', state = {}, ...given }, offset, expected] of CASES) {
  test(rule, async () => {
    const { offsets, requests } = offsetsOf([state], given)
    const offsetOf = await offsets.of(new Map([['id-a', [0]]]), which)
    assert.deepEqual([offsetOf('id-a', 0), requests], [offset, expected])
  })
}

test('each broker gets one request for its leaders and one for its followers, and unknown partitions get none', async () => {
  const { offsets, requests } = offsetsOf([{ isr: [2, 3] }, { leader: 3, isr: [3] }])
  const wanted = new Map(['id-a', 'id-b', 'id-c'].map((topicId) => [topicId, [0, 1, 2]]))
  const offsetOf = await offsets.of(wanted, 'log end')
  assert.deepEqual(
    Array.from(wanted, ([topicId, indexes]) => indexes.map((index) => offsetOf(topicId, index))),
    [
      [30, 31, NONE],
      [130, 131, NONE],
      [NONE, NONE, NONE],
    ],
  )
  assert.deepEqual(requests, [TO_LEADER, TO_3, '3: as 1, at -1, epoch 7'])
})
