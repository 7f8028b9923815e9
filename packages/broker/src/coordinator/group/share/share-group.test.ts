import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createdRevisionOf, imageChange } from '@ottla/metadata'
import { errorName, type ProtocolError } from '@ottla/protocol'
import type { Step, Ticket } from '../../runtime/state-machine.ts'
import { NO_PARTITIONS, type TopicPartitions, toList } from '../assignors/topic-partitions.ts'
import type { GroupMachine } from '../group-machine.ts'
import { takeEvents } from '../testing/event-lines.ts'
import {
  imageWith,
  newGroupMachine,
  TestEnvironment,
  type TestTicket,
  Transcript,
  testCaller,
  topicIdOf,
} from '../testing/transcript.ts'
import type { Initialization } from './share-group-context.ts'
import type { ShareHeartbeatReply } from './share-heartbeat.ts'
import type { StateDeletion } from './stored-partition-changes.ts'

const GROUP = 'g'

/** A state machine with one share group. The test acts as the share coordinator. */
class Scene {
  readonly environment = new TestEnvironment()
  readonly asked: Initialization[] = []
  readonly transcript = new Transcript(() =>
    newGroupMachine(this.environment, {
      expiryCheckIntervalMs: () => 600_000,
      initializeShares: (initialization) => void this.asked.push(initialization),
    }),
  )

  constructor(topics: Readonly<Record<string, number>>) {
    this.environment.currentImage = imageWith(topics)
    this.transcript.run(this.transcript.subject.loaded(this.transcript.nowMs))
  }

  send(
    memberId: string,
    memberEpoch: number,
    topics: readonly string[] | null = null,
  ): TestTicket<ShareHeartbeatReply> {
    const request = { groupId: GROUP, memberId, memberEpoch, rackId: null, subscribedTopicNames: topics && [...topics] }
    const ticket = this.transcript.submit<ShareHeartbeatReply>((machine, pending) =>
      machine.shareHeartbeat({ request, caller: testCaller(), ticket: pending }),
    )
    this.transcript.subject.verify()
    return ticket
  }

  /**
   * Sends a heartbeat. Returns the member epoch, and the assignment as text (such as `t01 u0`) if the response has one.
   */
  exchange(
    memberId: string,
    memberEpoch: number,
    topics: readonly string[] | null = null,
  ): readonly [number, string | null] {
    const { memberEpoch: epoch, assignment = null } = this.send(memberId, memberEpoch, topics).reply
    return [epoch, assignment && this.text(assignment.topicPartitions)]
  }

  text(list: readonly { readonly topicId: string; readonly partitions: readonly number[] }[]): string {
    const named = list.map(({ topicId, partitions }) => {
      const name = Buffer.from(topicId, 'base64url').toString().replaceAll('\0', '')
      return `${name}${partitions.join('')}`
    })
    return named.sort().join(' ')
  }

  /** Completes the oldest request to the share coordinator. */
  end(done?: TopicPartitions): string | null {
    const { partitions, ...fields } = this.asked.shift()!
    return this.act<null>((group, ticket) => group.endInitialization({ ...fields, done: done ?? partitions }, ticket))
  }

  act<Reply>(act: (group: Parameters<Parameters<GroupMachine['ofShareGroup']>[2]>[0], ticket: Ticket<Reply>) => Step) {
    let outcome: Reply | string = 'nothing'
    const resolve = (reply: Reply): void => {
      outcome = reply
    }
    const reject = ({ error }: ProtocolError): void => {
      outcome = error
    }
    const ticket = { resolve, reject }
    this.transcript.run(this.transcript.subject.ofShareGroup(GROUP, ticket, (group) => act(group, ticket)))
    this.transcript.subject.verify()
    return outcome as Reply | string
  }

  beginAlteration(partitions: TopicPartitions) {
    return this.act<Omit<Initialization, 'groupId'>>((group, ticket) => group.beginAlteration(partitions, ticket))
  }

  setTopics(topics: Readonly<Record<string, number>>): void {
    const before = this.environment.currentImage
    const image = imageWith(topics, before.revision + 1)
    const all = Array.from(image.topicsById.values(), (topic) => {
      return { ...topic, createdRevision: createdRevisionOf(before.topicsById.get(topic.id) ?? topic) }
    })
    this.environment.currentImage = { ...image, topicsById: new Map(all.map((topic) => [topic.id, topic])) }
    this.transcript.run(this.transcript.subject.imageChanged(imageChange(before, this.environment.currentImage)))
  }

  failOver(): void {
    this.transcript.restart()
    this.transcript.run(this.transcript.subject.loaded(this.transcript.nowMs))
  }
}

/** Sets up members A and B in epoch 4, with all partitions assigned. */
function settled(topics: Readonly<Record<string, number>>): Scene {
  const scene = new Scene(topics)
  const names = Object.keys(topics)
  scene.send('A', 0, names)
  scene.send('B', 0, names)
  scene.end()
  scene.send('A', 2)
  scene.send('B', 3)
  return scene
}

test('partitions are assigned once the share coordinator has initialized their state', () => {
  const scene = new Scene({ t: 2 })
  const first = scene.send('A', 0, ['t']).reply
  assert.deepEqual([first.memberEpoch, first.assignment?.topicPartitions, first.heartbeatIntervalMs], [2, [], 100])
  const [{ stateEpoch, partitions } = assert.fail('no initialization was requested')] = scene.asked
  assert.deepEqual([stateEpoch, scene.text(toList(partitions))], [2, 't01'])
  assert.deepEqual(scene.exchange('A', 2), [2, null])
  assert.equal(scene.asked.length, 1, 'the initialization is requested once')
  scene.end()
  assert.deepEqual(scene.exchange('A', 2), [3, 't01'])
  assert.equal(scene.send('A', 3).reply.heartbeatIntervalMs, 5000)
})

test('distributes partitions among the members, and reassigns the partitions of a member that leaves or expires', () => {
  const scene = settled({ t: 2 })
  assert.deepEqual(
    [scene.exchange('A', 4, ['t']), scene.exchange('B', 4, ['t'])],
    [
      [4, 't0'],
      [4, 't1'],
    ],
  )
  assert.deepEqual(scene.exchange('B', -1), [-1, null])
  assert.deepEqual(scene.exchange('A', 4), [5, 't01'])
  scene.send('C', 0, ['t'])
  scene.transcript.advance(44_000)
  scene.send('C', 6)
  scene.transcript.advance(1000)
  assert.equal(errorName(scene.transcript.subject.describeShare(GROUP).reply.errorCode), 'NONE')
  assert.deepEqual(
    scene.transcript.subject.describeShare(GROUP).reply.members.map(({ memberId }) => memberId),
    ['C'],
  )
  assert.deepEqual(scene.exchange('C', 6), [7, 't01'])
})

test('accepts a member’s previous epoch in case a response was lost', () => {
  const scene = settled({ t: 2 })
  assert.deepEqual(scene.exchange('A', 2), [4, null])
  assert.deepEqual(scene.exchange('A', 2, ['t']), [4, 't0'])
  assert.equal(scene.send('A', 3).error, 'FENCED_MEMBER_EPOCH')
  assert.equal(scene.send('A', 5).error, 'FENCED_MEMBER_EPOCH')
  assert.equal(scene.send('Z', 2).error, 'UNKNOWN_MEMBER_ID')
})

test('a member that sends its previous epoch receives the assignment of the latest epoch', () => {
  const scene = new Scene({})
  assert.deepEqual(scene.exchange('A', 0, ['t']), [2, ''])
  scene.setTopics({ t: 2 })
  assert.deepEqual(scene.exchange('A', 2), [3, null])
  scene.end()
  assert.deepEqual(scene.exchange('A', 2), [4, 't01'])
  assert.deepEqual(scene.exchange('A', 3), [4, null])
  assert.equal(scene.send('A', 2).error, 'FENCED_MEMBER_EPOCH')
})

test('initializes the share state of new partitions and topics, and then assigns them', () => {
  const scene = settled({ t: 2 })
  scene.setTopics({ t: 3, u: 1 })
  assert.deepEqual(scene.exchange('A', 4, ['t', 'u']), [5, 't0'])
  assert.equal(scene.text(toList(scene.asked[0]!.partitions)), 't2 u0')
  scene.end()
  assert.deepEqual(
    [scene.exchange('A', 5, ['t', 'u']), scene.exchange('B', 4, ['t'])],
    [
      [6, 't02 u0'],
      [6, 't1'],
    ],
  )
})

test('partitions and topics created after the group are consumed from the beginning', () => {
  const scene = new Scene({ t: 2 })
  const younger = () => scene.text(toList(scene.asked.at(-1)!.younger))
  scene.send('A', 0, ['t', 'u'])
  assert.equal(younger(), '')
  scene.end(new Map([[topicIdOf('t'), new Set([0])]]))
  scene.send('A', 2)
  assert.equal(younger(), '', 'The state of the second partition could not be initialized')
  scene.end()
  for (const isDone of [false, true]) {
    scene.setTopics({ t: 3, u: 1 })
    scene.send('A', 3)
    assert.equal(younger(), 't2 u0')
    scene.end(isDone ? undefined : NO_PARTITIONS)
  }
  scene.send('A', -1)
  scene.setTopics({ t: 4, u: 1, v: 1 })
  scene.failOver()
  scene.send('A', 0, ['t', 'u', 'v'])
  assert.equal(
    younger(),
    't3 v0',
    'A new topic is consumed from the beginning even if no member was subscribed when it was created',
  )
  scene.failOver()
  scene.send('A', 0, ['t', 'u', 'v'])
  assert.deepEqual(
    [scene.asked.length, younger()],
    [2, 't3 v0'],
    'New partitions are consumed from the beginning even after a failover during the initialization',
  )
})

test('a new partition does not make an older one of its topic start from the beginning', () => {
  const scene = new Scene({ t: 1 })
  for (const partitions of [1, 2, 2]) {
    scene.setTopics({ t: partitions })
    scene.send('A', 0, ['t'])
    scene.end(NO_PARTITIONS)
  }
  scene.send('A', 0, ['t'])
  const { partitions, younger } = scene.asked.at(-1)!
  assert.deepEqual([scene.text(toList(partitions)), scene.text(toList(younger))], ['t01', 't1'])
})

test('altering the offset of one partition does not change the start offsets of other partitions', () => {
  const scene = new Scene({ t: 2 })
  const partitions = new Map([[topicIdOf('t'), new Set([0])]])
  const { reply } = scene.transcript.submit<Omit<Initialization, 'groupId'>>((machine, ticket) =>
    machine.alterShares(GROUP, partitions, ticket),
  )
  scene.asked.push({ groupId: GROUP, ...reply })
  scene.end()
  scene.send('A', 0, ['t'])
  assert.deepEqual(
    scene.asked.map(({ partitions: asked, younger }) => [asked, younger].map((one) => scene.text(toList(one)))),
    [['t1', '']],
  )
})

test('a failed share state initialization is retried in a later epoch', () => {
  const scene = new Scene({ t: 2 })
  scene.send('A', 0, ['t'])
  scene.end(new Map([[topicIdOf('t'), new Set([0])]]))
  assert.deepEqual(scene.exchange('A', 2), [3, 't0'])
  const [{ stateEpoch, partitions } = assert.fail('no initialization was requested')] = scene.asked
  assert.deepEqual([stateEpoch, scene.text(toList(partitions))], [3, 't1'])
  scene.end()
  assert.deepEqual(scene.exchange('A', 3), [4, 't01'])
})

test('a new coordinator retries pending initializations, and ignores completions from the old coordinator', () => {
  const scene = new Scene({ t: 1 })
  scene.send('A', 0, ['t'])
  scene.failOver()
  assert.equal(scene.end(), 'FENCED_STATE_EPOCH', 'Another error would be retried forever')
  assert.deepEqual(scene.exchange('A', 2), [3, null])
  assert.deepEqual(
    scene.asked.map(({ stateEpoch }) => stateEpoch),
    [3],
  )
  scene.end()
  assert.deepEqual(scene.exchange('A', 3), [4, 't0'])
  scene.failOver()
  assert.deepEqual(scene.exchange('A', 4), [4, null], 'a failover alone changes nothing')
})

test('if appending the records of a join fails, the next join restarts the share state initialization', () => {
  const scene = new Scene({ t: 1 })
  scene.transcript.rejectNext('COORDINATOR_NOT_AVAILABLE')
  assert.equal(scene.send('A', 0, ['t']).error, 'COORDINATOR_NOT_AVAILABLE')
  assert.equal(scene.transcript.subject.groups.size, 0)
  assert.deepEqual(scene.exchange('A', 0, ['t']), [2, ''])
  assert.equal(scene.asked.length, 1)
})

test('an operator can alter a share group’s offsets only if the group is empty or does not exist yet', () => {
  const scene = new Scene({ t: 1 })
  const partitions = new Map([[topicIdOf('t'), new Set([0])]])
  const alter = () =>
    scene.transcript.submit<Omit<Initialization, 'groupId'>>((machine, ticket) =>
      machine.alterShares(GROUP, partitions, ticket),
    )
  const { reply } = alter()
  assert.equal(reply.stateEpoch, 2)
  scene.asked.push({ groupId: GROUP, ...reply })
  scene.end()
  assert.deepEqual(scene.exchange('A', 0, ['t']), [3, 't0'], 'the state is initialized')
  assert.equal(alter().error, 'NON_EMPTY_GROUP')
})

test('a failure to append an offset change does not block partition assignment', () => {
  const scene = settled({ t: 1, u: 1, v: 1 })
  scene.send('A', -1)
  scene.send('B', -1)
  const partitions = new Map([[topicIdOf('t'), new Set([0])]])
  scene.transcript.rejectNext('COORDINATOR_NOT_AVAILABLE')
  assert.equal(scene.beginAlteration(partitions), 'COORDINATOR_NOT_AVAILABLE')
  scene.transcript.rejectNext('COORDINATOR_NOT_AVAILABLE')
  const removed = scene.act<StateDeletion>((group, ticket) => group.beginDeletion(null, ticket))
  assert.equal(removed, 'COORDINATOR_NOT_AVAILABLE')
  scene.setTopics({ t: 1, u: 1, v: 2 })
  scene.send('A', 0, ['v'])
  assert.deepEqual(
    scene.asked.map((asked) => scene.text(toList(asked.partitions))),
    ['v1'],
  )
})

test('completing an offset change can be retried after a retriable append failure', () => {
  const scene = new Scene({ t: 1 })
  const partitions = new Map([[topicIdOf('t'), new Set([0])]])
  const { reply } = scene.transcript.submit<Omit<Initialization, 'groupId'>>((machine, ticket) =>
    machine.alterShares(GROUP, partitions, ticket),
  )
  const end = () => scene.act<null>((group, ticket) => group.endInitialization({ ...reply, done: partitions }, ticket))
  scene.transcript.rejectNext('COORDINATOR_NOT_AVAILABLE')
  assert.equal(end(), 'COORDINATOR_NOT_AVAILABLE')
  assert.equal(end(), null)
  assert.deepEqual(scene.exchange('A', 0, ['t']), [3, 't0'])
  assert.equal(scene.asked.length, 0, 'The state is not reinitialized')
  assert.equal(end(), 'FENCED_STATE_EPOCH', 'The change is no longer in progress')
})

test('restarts the share state initialization if its completion record fails with a non-retriable error', () => {
  const scene = new Scene({ t: 1 })
  scene.send('A', 0, ['t'])
  scene.transcript.rejectNext('UNKNOWN_SERVER_ERROR')
  scene.end()
  scene.send('A', 2)
  assert.equal(scene.text(toList(scene.asked[0]!.partitions)), 't0', 'The initialization restarts')
})

test('members return to the regular heartbeat interval after a failover during an offset change', () => {
  const scene = settled({ t: 1, u: 1 })
  scene.send('A', -1)
  scene.send('B', -1)
  const partitions = new Map([[topicIdOf('t'), new Set([0])]])
  scene.beginAlteration(partitions)
  scene.failOver()
  scene.send('A', 0, ['t'])
  assert.equal(scene.send('A', 0, ['t']).reply.heartbeatIntervalMs, 5000)
})

test('after the offsets of a topic are deleted, the share state of the topic is initialized again', () => {
  const scene = settled({ t: 1, u: 1 })
  const remove = () =>
    scene.act<StateDeletion>((group, ticket) => group.beginDeletion(new Set([topicIdOf('t')]), ticket))
  assert.equal(remove(), 'NON_EMPTY_GROUP')
  scene.send('A', -1)
  scene.send('B', -1)
  const { change, partitions } = remove() as StateDeletion
  assert.equal(scene.text(toList(partitions)), 't0')
  assert.deepEqual(scene.exchange('A', 0, ['t', 'u'])[1], 'u0')
  assert.equal(scene.asked.length, 0, 'no state is initialized while it is being deleted')
  scene.act<null>((group, ticket) => group.endDeletion({ change, done: new Set(partitions.keys()) }, ticket))
  scene.send('A', 7)
  assert.equal(scene.text(toList(scene.asked[0]!.partitions)), 't0')
})

test('a share group has no committed offsets, and members of other group types cannot join it', () => {
  const scene = settled({ t: 1 })
  const group = scene.transcript.subject.groups.get(GROUP)!
  assert.deepEqual(
    [group.kind, group.state(), group.checkFetch({ memberId: null, memberEpoch: -1 })],
    ['share', 'Stable', null],
  )
  const request = { groupId: GROUP, memberId: 'm', memberEpoch: 0, subscribedTopicNames: ['t'] }
  const joined = scene.transcript.submit((machine, ticket, nowMs) =>
    machine.consumerHeartbeat({ request: request as never, caller: testCaller(), ticket: ticket as never }, nowMs),
  )
  assert.equal(joined.error, 'GROUP_ID_NOT_FOUND')
})

test('an empty share group does not expire, and deleting it removes all of its records', () => {
  const scene = settled({ t: 1 })
  scene.send('A', -1)
  scene.send('B', -1)
  scene.transcript.advance(30 * 24 * 3_600_000)
  assert.equal(scene.transcript.subject.groups.size, 1)
  scene.transcript.submit((machine, ticket) => machine.delete(GROUP, ticket as never))
  assert.equal(scene.transcript.subject.groups.size, 0)
  const left = new Map(scene.transcript.log.map(({ record }) => [record.key.toString('hex'), record.value]))
  assert.ok([...left.values()].every((value) => value === null))
  assert.equal(scene.transcript.subject.initializedShares(GROUP).reply, NO_PARTITIONS)
})

test('each rebalance of a share group reports its cause, and a heartbeat nothing', () => {
  const scene = new Scene({ t: 1, u: 1 })
  const epochs = new Map<string, number>()
  const beat = (memberId: string, topics: string[] | null = null): string[] => {
    for (const sent of [topics, null]) {
      epochs.set(memberId, scene.exchange(memberId, epochs.get(memberId) ?? 0, sent)[0])
      while (scene.asked.length > 0) scene.end()
    }
    return takeEvents(scene.transcript)
  }
  assert.deepEqual(beat('a', ['t']), ['member-joined client'])
  assert.deepEqual(beat('a'), [])
  assert.deepEqual(beat('a', ['t', 'u']), ['subscription-changed client u'])
  for (const topics of [
    { t: 2, u: 1 },
    { t: 2, u: 2 },
  ]) {
    scene.setTopics(topics)
    assert.deepEqual(beat('a'), [`topics-changed ${topics.u === 1 ? 't' : 'u'}`])
  }
  scene.transcript.advance(45_000)
  assert.deepEqual(takeEvents(scene.transcript), ['session-expired client 45000ms t:0 t:1 u:0 u:1'])
  beat('b', ['t'])
  scene.send('b', -1)
  assert.deepEqual(takeEvents(scene.transcript), ['member-left client'])
})
