import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  COUNTING,
  GROUP,
  internalTopic,
  joining,
  NOTHING,
  StreamsScene,
  subtopology,
} from '../testing/streams-fixture.ts'
import { STATUS } from './configured-topology.ts'

const TOPICS = { in: 2, hop: 2, log: 2 }
const ALL = ['0_0', '0_1', '1_0', '1_1']

test('assigns all tasks to the first member in epoch 2, and sends the assignment only once', () => {
  const scene = new StreamsScene(TOPICS)
  assert.deepEqual(scene.exchange('A', joining()), { epoch: 2, tasks: { ...NOTHING, active: ALL }, status: [] })
  assert.deepEqual(scene.exchange('A', { epoch: 2 }), { epoch: 2, tasks: null, status: [] })
  assert.equal(scene.group.state(), 'Stable')
})

test('a task moves only after its owner has revoked it', () => {
  const scene = new StreamsScene(TOPICS)
  scene.exchange('A', joining())
  assert.deepEqual(scene.exchange('B', joining({ processId: 'q' })), { epoch: 3, tasks: NOTHING, status: [] })
  const { tasks, epoch } = scene.exchange('A', { epoch: 2 })
  assert.deepEqual([epoch, tasks?.active.length], [2, 2], 'A keeps its epoch until it has revoked two tasks')
  assert.deepEqual(scene.exchange('B', { epoch: 3 }).tasks, null)
  assert.equal(scene.group.state(), 'Reconciling')
  assert.equal(scene.exchange('A', { epoch: 2, owned: tasks }).epoch, 3)
  const moved = scene.exchange('B', { epoch: 3 })
  assert.deepEqual([...moved.tasks!.active, ...tasks!.active].sort(), ALL)
  assert.equal(scene.group.state(), 'Stable')
})

test('resends a task revocation after a lost heartbeat response', () => {
  const scene = new StreamsScene(TOPICS)
  const { tasks: owned } = scene.exchange('A', joining())
  scene.exchange('B', joining({ processId: 'q' }))
  const lost = scene.exchange('A', { epoch: 2 })
  assert.equal(lost.tasks?.active.length, 2)
  assert.deepEqual(scene.exchange('A', { epoch: 2, owned }), lost)
})

test('requests the creation of missing internal topics, and assigns tasks once they exist', () => {
  const scene = new StreamsScene({ in: 3 })
  const { reply, missingTopics } = scene.send('A', joining()).reply
  assert.deepEqual(
    missingTopics.map(({ name, partitionCount }) => `${name}=${partitionCount}`),
    ['hop=3', 'log=3'],
  )
  assert.deepEqual([reply.status?.[0]?.statusCode, reply.activeTasks], [STATUS.missingInternalTopics, []])
  assert.equal(scene.group.state(), 'NotReady')
  scene.setTopics({ in: 3, hop: 3, log: 3 })
  const response = scene.exchange('A', { epoch: 2, owned: NOTHING })
  assert.deepEqual([response.epoch, response.tasks?.active.length, response.status], [3, 6, []])
})

test('assigns no tasks and returns an explanatory status if source topics are missing or partition counts are wrong', () => {
  const scene = new StreamsScene({})
  assert.deepEqual(scene.exchange('A', joining()).status, [STATUS.missingSourceTopics])
  scene.setTopics({ in: 2, hop: 5 })
  assert.deepEqual(scene.exchange('A', { epoch: 2 }).status, [STATUS.incorrectlyPartitionedTopics])
})

test('a new group waits for the initial rebalance delay before it assigns tasks', () => {
  const scene = new StreamsScene(TOPICS, { initialRebalanceDelayMs: 3000 })
  const waiting = { epoch: 1, tasks: NOTHING, status: [STATUS.assignmentDelayed] }
  assert.deepEqual(scene.exchange('A', joining()), waiting)
  assert.deepEqual(scene.exchange('B', joining({ processId: 'q' })), waiting)
  scene.transcript.advance(3000)
  assert.equal(scene.exchange('A', { epoch: 1, owned: NOTHING }).tasks?.active.length, 2)
  assert.equal(scene.exchange('B', { epoch: 1, owned: NOTHING }).tasks?.active.length, 2)
})

test('a static member that rejoins receives its tasks again, without a rebalance', () => {
  const scene = new StreamsScene(TOPICS)
  scene.exchange('A', joining({ instanceId: 'i' }))
  scene.exchange('A', { epoch: -2, instanceId: 'i' })
  assert.deepEqual(scene.exchange('A2', joining({ instanceId: 'i' })), {
    epoch: 2,
    tasks: { ...NOTHING, active: ALL },
    status: [],
  })
  assert.equal(scene.send('A', { epoch: 2, instanceId: 'i' }).error, 'FENCED_INSTANCE_ID')
  assert.equal(scene.send('A3', joining({ instanceId: 'i' })).error, 'UNRELEASED_INSTANCE_ID')
  scene.exchange('A2', { epoch: -2, instanceId: 'i' })
  scene.transcript.advance(45_000)
  assert.equal(scene.group.state(), 'Empty')
})

test('promotes a standby task to active on the same member, preserving its state store', () => {
  const scene = new StreamsScene({ in: 1, hop: 1, log: 1 }, { standbyReplicas: 1 })
  scene.exchange('A', joining())
  scene.exchange('B', joining({ processId: 'q' }))
  for (let round = 0; round < 3; round++) {
    for (const id of ['A', 'B']) {
      const member = scene.describe().members.find(({ memberId }) => memberId === id)!
      const epoch = member.memberEpoch
      const { activeTasks, standbyTasks, warmupTasks } = member.assignment
      scene.send(id, { epoch, activeTasks, standbyTasks, warmupTasks } as never)
    }
  }
  const standby = scene.describe().members.find(({ assignment }) => assignment.standbyTasks.length > 0)!
  const other = scene.describe().members.find(({ memberId }) => memberId !== standby.memberId)!
  scene.send(other.memberId, { epoch: -1 })
  const response = scene.exchange(standby.memberId, { epoch: standby.memberEpoch })
  assert.deepEqual([response.tasks?.active, response.tasks?.standby], [['0_0', '1_0'], []])
})

test('the group keeps the topology of its first member until the group is empty', () => {
  const scene = new StreamsScene(TOPICS)
  const changed = { ...COUNTING, subtopologies: [subtopology('0', { sourceTopics: ['in'] })] }
  scene.exchange('A', joining())
  assert.equal(scene.send('B', joining({ topology: changed })).error, 'INVALID_REQUEST')
  scene.send('A', { epoch: -1 })
  assert.deepEqual(scene.exchange('B', joining({ topology: changed })).tasks?.active, ['0_0', '0_1'])
})

test('accepts an offset commit with an older member epoch only for tasks that the member has retained', () => {
  const scene = new StreamsScene(TOPICS)
  scene.exchange('A', joining())
  scene.exchange('B', joining({ processId: 'q' }))
  const retained = scene.exchange('A', { epoch: 2 }).tasks!
  scene.exchange('A', { epoch: 2, owned: retained })
  const request = { memberId: 'A', groupInstanceId: null, apiVersion: 9, isTransactional: false }
  const errorOf = (generationOrEpoch: number, task: string) => {
    const { error, partitionError } = scene.group.checkCommit({ ...request, generationOrEpoch })
    const [subtopologyId, partition] = task.split('_')
    const name = subtopologyId === '0' ? 'in' : 'hop'
    return error ?? partitionError?.({ name, topicId: '' }, Number(partition)) ?? null
  }
  const lost = ALL.find((task) => !retained.active.includes(task))!
  assert.deepEqual([errorOf(3, retained.active[0]!), errorOf(2, retained.active[0]!)], [null, null])
  assert.deepEqual([errorOf(2, lost), errorOf(4, lost)], ['STALE_MEMBER_EPOCH', 'STALE_MEMBER_EPOCH'])
  assert.equal(scene.group.checkFetch({ memberId: 'A', memberEpoch: 2 }), null)
})

test('offset retention starts when the last instance of an application stops, even after a failover', () => {
  const scene = new StreamsScene(TOPICS)
  scene.exchange('A', joining())
  assert.equal(scene.group.offsetAging(), 'from commit')
  scene.transcript.advance(10_000)
  const fromMs = scene.transcript.nowMs
  scene.exchange('A', { epoch: -1 })
  scene.transcript.advance(10_000)
  assert.deepEqual(scene.group.offsetAging(), { fromMs })
  scene.failOver()
  assert.deepEqual(scene.group.offsetAging(), { fromMs })
})

test('a shutdown request from one member is forwarded to all members of the application', () => {
  const scene = new StreamsScene(TOPICS)
  scene.exchange('A', joining())
  scene.send('B', joining({ processId: 'q' }))
  scene.send('B', { epoch: -1, shutdownApplication: true })
  assert.deepEqual(scene.exchange('A', { epoch: 2 }).status, [STATUS.shutdownApplication])
  scene.send('A', { epoch: -1 })
  assert.deepEqual(scene.exchange('A', joining()).status, [])
})

test('heartbeat responses list the partitions that each interactive query endpoint serves', () => {
  const scene = new StreamsScene(TOPICS)
  const userEndpoint = { host: 'a', port: 1 }
  const { reply } = scene.send('A', joining({ userEndpoint })).reply
  assert.deepEqual(reply.partitionsByUserEndpoint, [
    {
      userEndpoint,
      activePartitions: [
        { topic: 'in', partitions: [0, 1] },
        { topic: 'hop', partitions: [0, 1] },
      ],
      standbyPartitions: [],
    },
  ])
  const { endpointInformationEpoch } = reply
  assert.equal(scene.send('A', { epoch: 2, endpointInformationEpoch }).reply.reply.partitionsByUserEndpoint, undefined)
})

test('deleting a streams group writes a tombstone for each of its records', () => {
  const scene = new StreamsScene(TOPICS)
  scene.exchange('A', joining())
  const remove = () =>
    scene.transcript.submit<{ errorCode: number }>((machine, ticket) => machine.delete(GROUP, ticket as never))
  assert.equal(remove().reply.errorCode, 68)
  scene.send('A', { epoch: -1 })
  assert.equal(remove().reply.errorCode, 0)
  assert.equal(scene.present, undefined)
  scene.failOver()
  assert.equal(scene.present, undefined)
})

test('an explicit partition count of a repartition topic does not affect other co-partition groups', () => {
  const topology = {
    epoch: 0,
    subtopologies: [
      subtopology('0', { sourceTopics: ['in'], repartitionSinkTopics: ['x', 'y'] }),
      subtopology('1', {
        repartitionSourceTopics: [internalTopic('x', 3)],
        copartitionGroups: [{ sourceTopics: [], sourceTopicRegex: [], repartitionSourceTopics: [0] }],
      }),
      subtopology('2', {
        repartitionSourceTopics: [internalTopic('y', 5)],
        copartitionGroups: [{ sourceTopics: [], sourceTopicRegex: [], repartitionSourceTopics: [0] }],
      }),
    ],
  }
  const scene = new StreamsScene({ in: 2 })
  const { missingTopics } = scene.send('A', joining({ topology })).reply
  assert.deepEqual(
    missingTopics.map(({ name, partitionCount }) => `${name}=${partitionCount}`),
    ['x=3', 'y=5'],
  )
})
