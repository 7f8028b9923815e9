import assert from 'node:assert/strict'
import { test } from 'node:test'
import { loadConfig } from '@ottla/config'
import type { MetadataImage, PartitionImage } from '@ottla/metadata'
import { type Cluster, clusterImage, livenessPlan, partitionIn, TOPIC_ID, written } from '../../testing/plan-image.ts'
import { planBalanceLeaders } from './leader-election-plans.ts'
import { LinkCuts } from './link-cuts.ts'
import { needsReconciling } from './liveness-plans.ts'

const { config } = loadConfig({ overrides: {} })
const TWO = { brokers: [1, 2] }
const FIVE = { brokers: [1, 2, 3, 4, 5] }
const TWO_HOSTS = { brokers: [1, 2, 3, 4], hosts: 'aabb' }

// biome-ignore format: a table. Broker 1 is the controller.
const VERDICTS: [rule: string, Cluster, isolated: number[], controllers: number[]][] = [
  ['a single cut isolates nobody, and leaves the control to a third broker', { unreachable: { 1: [2], 2: [1] } }, [], [3]],
  ['one direction is enough', { unreachable: { 2: [1] } }, [], [3]],
  ['a broker that reaches no other is isolated, and does not discredit them', { unreachable: { 2: [1, 3] } }, [2], [1, 3]],
  ['a broker that no other reaches is isolated, even as the controller', { unreachable: { 2: [1], 3: [1] } }, [1], [2, 3]],
  ['cuts to half of the others do not isolate', { ...FIVE, unreachable: { 2: [1, 3] } }, [], [4, 5]],
  ['of two, the unreachable controller is isolated', { ...TWO, unreachable: { 2: [1] } }, [1], [2]],
  ['of two, the unreachable other broker is isolated', { ...TWO, unreachable: { 1: [2] } }, [2], [1]],
  ['of two that cannot reach each other, the controller stays', { brokers: [0, 1], unreachable: { 0: [1], 1: [0] } }, [0], [1]],
  ['a dead third broker does not count', { sessions: [1, 2], unreachable: { 1: [2], 2: [1] } }, [2], [1]],
  ['a stopping third broker does not count', { stopping: [3], unreachable: { 1: [2] } }, [2], [1]],
  ['a cut between two hosts isolates all brokers of one', { ...TWO_HOSTS, unreachable: { 1: [3, 4], 2: [3, 4], 3: [1, 2], 4: [1, 2] } }, [3, 4], [1, 2]],
  ['a broker that hangs does not isolate its host', { ...TWO_HOSTS, unreachable: { 1: [3], 2: [3], 4: [3] } }, [3], [1, 2, 4]],
  ['the brokers of a host count once', { ...FIVE, hosts: 'abbbc', unreachable: { 1: [2, 3, 4] } }, [], [5]],
]

for (const [rule, cluster, isolated, controllers] of VERDICTS) {
  test(rule, () => {
    const image = { ...clusterImage([], cluster), controllerId: 1 }
    const cuts = LinkCuts.of(image)!
    const running = [...image.sessions].flatMap(([id, { stopping }]) => (stopping ? [] : id))
    assert.deepEqual(
      [[...cuts.isolated].sort(), running.filter((id) => !cuts.isPassedOverAsController(id))],
      [isolated, controllers],
    )
  })
}

test('of two hosts that cannot reach each other, the one with fewer leaderships gives way, even as the controller', () => {
  const unreachable = { 1: [3, 4], 2: [3, 4], 3: [1, 2], 4: [1, 2] }
  const image = clusterImage([{ leader: 1 }, { leader: 3 }, { leader: 4 }], { ...TWO_HOSTS, unreachable })
  assert.deepEqual(LinkCuts.of({ ...image, controllerId: 1 })!.isolated, new Set([1, 2]))
})

test('reports about or from a broker that is down or stopping are no cuts', () => {
  for (const cluster of [{ sessions: [1, 3] }, { stopping: [2] }, { stopping: [1] }])
    assert.equal(LinkCuts.of(clusterImage([], { ...cluster, unreachable: { 1: [2] } })), null)
})

test('a controller is not passed over for a broker that lacks its authorizer', () => {
  const image = clusterImage([], { unreachable: { 2: [1] } })
  const support = { incarnation: image.brokers.get(1)!.incarnation, ranges: new Map(), controlsAccess: true }
  assert.equal(LinkCuts.of({ ...image, supports: new Map([[1, support]]) })!.isPassedOverAsController(1), false)
})

const PAIR = { replicas: [1, 2], isr: [1, 2] }
const DEAD_LETTERS = { 'errors.deadletterqueue.group.enable': 'true' }

// biome-ignore format: a table. Broker 1 leads.
const PARTITIONS: [rule: string, Partial<PartitionImage>, Cluster, minimum: number, leader: number, dispensable: number[]][] = [
  ['a leader drops the follower that cannot reach it', {}, { unreachable: { 2: [1] } }, 2, 1, [2]],
  ['a leader keeps a follower that it cannot reach itself', {}, { unreachable: { 1: [2] } }, 2, 1, []],
  ['a partition that needs all replicas moves to the one that they reach', {}, { unreachable: { 1: [2], 2: [1] } }, 3, 3, []],
  ['a pair that needs both replicas uses the direction that works', PAIR, { unreachable: { 2: [1] }, yielded: [0] }, 2, 2, []],
  ['but only once its leader has yielded it', PAIR, { unreachable: { 2: [1] }, yielded: [1] }, 2, 1, []],
  ['a pair that needs both replicas keeps them, although it is stuck', PAIR, { unreachable: { 1: [2], 2: [1] } }, 2, 1, []],
  ['a pair that needs one replica continues with its leader', PAIR, { unreachable: { 1: [2], 2: [1] } }, 1, 1, [2]],
  ['an isolated leader hands over, and drops no successor', {}, { unreachable: { 2: [1], 3: [1] }, yielded: [0] }, 1, 2, []],
  ['an isolated leader that does not yield continues alone', {}, { unreachable: { 2: [1], 3: [1] } }, 1, 1, [2, 3]],
  ['an isolated leader hands over to a follower that reaches it', {}, { unreachable: { 1: [2, 3], 2: [1] } }, 2, 3, []],
  ['a follower is no successor once a broker of its host has reported the leader', { replicas: [1, 4], isr: [1, 4] }, { ...TWO_HOSTS, unreachable: { 3: [1, 2] } }, 1, 1, []],
  ['a preferred replica that cannot reach the leader is not elected', { replicas: [2, 1, 3] }, { unreachable: { 2: [1] } }, 2, 1, [2]],
  ['an isolated leader stays if it is alone in sync', { isr: [1] }, { unreachable: { 1: [2, 3] } }, 1, 1, []],
  ['an isolated leader stays if only it can commit', PAIR, { unreachable: { 1: [2, 3] } }, 2, 1, []],
  ['a topic that brokers write moves off both ends of a cut', {}, { configs: DEAD_LETTERS, unreachable: { 1: [2] } }, 2, 3, []],
  ['so does the audit topic', {}, { configs: { 'audit.trail': 'true' }, unreachable: { 2: [1] } }, 2, 3, []],
  ['but not to a replica that is out of sync', { isr: [1, 2] }, { configs: DEAD_LETTERS, unreachable: { 1: [2] } }, 2, 1, []],
]

for (const [rule, fields, cluster, minInSyncReplicas, leader, dispensable] of PARTITIONS) {
  test(rule, () => {
    const configs = { ...cluster.configs, 'min.insync.replicas': `${minInSyncReplicas}` }
    const image = clusterImage([fields], { ...cluster, configs })
    const state = partitionIn(image)
    const plan = (from: MetadataImage) => livenessPlan(from, { config, isGraceOver: true, seenSessions: new Map() })
    const next = written(image, plan(image))
    const cuts = LinkCuts.of(image)!
    assert.deepEqual(
      [partitionIn(next).leader, cuts.dispensableFollowers({ topicId: TOPIC_ID, state, minInSyncReplicas })],
      [leader, dispensable],
    )
    assert.deepEqual(partitionIn(next).isr, state.isr)
    assert.deepEqual([plan(next), planBalanceLeaders(next, config)], [[], []], 'The leadership stays there')
  })
}

test('a leader should yield only if it gives way, and all its successors are cut off from it', () => {
  const shouldYield = (unreachable: NonNullable<Cluster['unreachable']>): boolean => {
    const image = clusterImage([{}], { unreachable })
    return LinkCuts.of(image)!.shouldYield({ topicId: TOPIC_ID, state: partitionIn(image), minInSyncReplicas: 2 })
  }
  assert.equal(shouldYield({ 2: [1], 3: [1] }), true)
  assert.equal(shouldYield({ 2: [1] }), false)
  assert.equal(shouldYield({ 1: [2, 3] }), false)
  assert.equal(shouldYield({ 1: [2, 3], 2: [1] }), false)
})

test('a coordinator moves although its leader has not yielded', () => {
  const image = clusterImage([PAIR], { ...TWO, unreachable: { 2: [1] } })
  const partition = { topicId: TOPIC_ID, state: partitionIn(image), minInSyncReplicas: 1 }
  const moves = (name: string): boolean => {
    const topicsById = new Map([[TOPIC_ID, { ...image.topicsById.get(TOPIC_ID)!, name }]])
    return LinkCuts.of({ ...image, topicsById })!.isPassedOver(1, partition)
  }
  assert.deepEqual([moves('t'), moves('__transaction_state')], [false, true])
})

test('a changed partition is reconciled only during a cut', () => {
  const isNeeded = (cluster: Cluster): boolean => {
    const before = clusterImage([{ isr: [1] }], { ...cluster, configs: { 'min.insync.replicas': '2' } })
    const topic = before.topicsById.get(TOPIC_ID)!
    const topicsById = new Map([[TOPIC_ID, { ...topic, partitions: [partitionIn(clusterImage([{}]))] }]])
    return needsReconciling(before, { ...before, topicsById }, config)
  }
  assert.deepEqual([isNeeded({}), isNeeded({ unreachable: { 1: [2, 3] } })], [false, true])
})
