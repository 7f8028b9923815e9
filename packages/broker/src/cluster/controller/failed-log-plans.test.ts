import assert from 'node:assert/strict'
import { test } from 'node:test'
import { loadConfig } from '@ottla/config'
import { NO_LEADER, type PartitionImage } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import {
  type ChangedFields,
  type Cluster,
  changedFields,
  clusterImage,
  partitionIn,
  TOPIC_ID,
  written,
} from '../../testing/plan-image.ts'
import type { FailedLog } from '../commands/partition-commands.ts'
import { planFailedLogs } from './failed-log-plans.ts'

const CONFIG = loadConfig({ overrides: {} }).config

const log = (fields: Partial<FailedLog> = {}): FailedLog => ({ topicId: TOPIC_ID, index: 0, failedEpoch: 4, ...fields })

/** The state of a partition after broker 1 reports that its log has failed. */
function after(partition: Partial<PartitionImage>, { one = log(), options = {} as Cluster, brokerId = 1 } = {}) {
  const image = clusterImage([partition], options)
  const failed = { brokerId, brokerEpoch: 10 + brokerId, logs: [one] }
  const next = written(image, planFailedLogs(image, failed, CONFIG).sets)
  const { leader, isr, leaderEpoch, partitionEpoch, elr = [] } = partitionIn(next)
  // Retry the report. A report of lost files always bumps the partition epoch, which fences the leader's in-flight
  // requests.
  const retried = partitionIn(written(next, planFailedLogs(next, failed, CONFIG).sets))
  const isNewEpoch = one.isLost === true && retried.partitionEpoch > partitionEpoch
  const expected = isNewEpoch ? { ...partitionIn(next), partitionEpoch: partitionEpoch + 1 } : partitionIn(next)
  assert.deepEqual(retried, expected, 'a duplicate report changes nothing else')
  return { leader, isr, elr, leaderEpoch, partitionEpoch }
}

test('a leader whose log has failed leaves the ISR, and the next in-sync replica is elected', () => {
  const expected = { leader: 2, isr: [2, 3], elr: [], leaderEpoch: 5, partitionEpoch: 8 }
  assert.deepEqual(after({}), expected)
  assert.deepEqual(after({}, { options: { fenced: [2] } }).leader, 3)
})

test('a follower whose log has failed leaves the ISR, and the leader and its epoch are unchanged', () => {
  const expected = { leader: 1, isr: [1, 2], elr: [], leaderEpoch: 4, partitionEpoch: 8 }
  assert.deepEqual(after({}, { brokerId: 3 }), expected)
})

test('a leader with a failed log keeps leadership if no other replica is electable, and its leader epoch is bumped once', () => {
  const alone = { isr: [1], replicas: [1, 2, 3] }
  assert.deepEqual(after(alone), { leader: 1, isr: [1], elr: [], leaderEpoch: 5, partitionEpoch: 8 })
  assert.equal(after(alone, { options: { fenced: [2, 3] } }).leaderEpoch, 5)
  const fenced = after({ isr: [1, 2] }, { options: { fenced: [2] } })
  assert.deepEqual([fenced.leader, fenced.leaderEpoch], [1, 5])
})

test('the leader epoch is not bumped for a log that failed in an earlier epoch or was never opened', () => {
  for (const failedEpoch of [-1, 3]) {
    const { leaderEpoch, partitionEpoch } = after({ isr: [1] }, { one: log({ failedEpoch }) })
    assert.deepEqual([leaderEpoch, partitionEpoch], [4, 7])
  }
})

test('an eligible leader replica is elected if no in-sync replica can lead (KIP-966), and the failed replica stays eligible', () => {
  const configs = { 'min.insync.replicas': '2' }
  const state = after({ isr: [1], elr: [2] }, { options: { configs } })
  assert.deepEqual(state, { leader: 2, isr: [2], elr: [1], leaderEpoch: 5, partitionEpoch: 8 })
})

test('a failed log triggers an unclean election if the topic allows it and another replica is live', () => {
  const configs = { 'unclean.leader.election.enable': 'true' }
  const left = { leader: NO_LEADER, isr: [], elr: [], leaderEpoch: 5, partitionEpoch: 8 }
  assert.deepEqual(after({ isr: [1] }, { options: { configs } }), left)
  assert.deepEqual(after({ isr: [1] }, { options: { configs }, one: log({ failedEpoch: -1 }) }), left)
  assert.equal(after({ isr: [1] }, { options: { configs }, one: log({ failedEpoch: 3 }) }).leader, 1, 'a stale report')
  const still = log({ failedEpoch: 3, knownEpoch: 4 })
  assert.deepEqual(after({ isr: [1] }, { options: { configs }, one: still }), left, 'the log is still offline')
  assert.equal(after({ isr: [1] }, { options: { configs, fenced: [2, 3] } }).leader, 1)
  assert.equal(after({ isr: [1] }).leader, 1)
})

test('ignores a log failure report from an earlier broker epoch, or for a single-replica, unknown or leaderless partition', () => {
  assert.equal(after({ replicas: [1], isr: [1] }).partitionEpoch, 7)
  assert.equal(after({}, { one: log({ index: 9 }) }).partitionEpoch, 7)
  assert.equal(after({}, { one: log({ topicId: 'AAAAAAAAAAAAAAAAAAAAAg' }) }).partitionEpoch, 7)
  assert.equal(after({ isr: [2], leader: NO_LEADER }).partitionEpoch, 7)
  const image = clusterImage([{}])
  const plan = planFailedLogs(image, { brokerId: 1, brokerEpoch: 10, logs: [log()] }, CONFIG)
  assert.ok(plan.success instanceof ProtocolError && plan.success.error === 'STALE_BROKER_EPOCH')
  assert.deepEqual(plan.sets, [])
})

test('a replica that has lost its files does not join the ELR, because it restarts with an empty log', () => {
  const configs = { 'min.insync.replicas': '2' }
  const one = log({ isLost: true })
  assert.deepEqual(after({ isr: [1, 2], replicas: [1, 2] }, { one, options: { configs } }).elr, [])
  assert.deepEqual(after({ leader: 2, isr: [2], elr: [1] }, { one, options: { configs } }).elr, [])
  assert.deepEqual(after({ isr: [1] }, { one }).leader, 1, 'the files of the replica may be restored')
  const never = after({ isr: [1] }, { one: { ...one, failedEpoch: -1, knownEpoch: 4 } })
  assert.deepEqual([never.leader, never.isr], [NO_LEADER, []], 'the other replicas would truncate their entire logs')
  const staleReport = after({ isr: [1] }, { one: { ...one, failedEpoch: -1, knownEpoch: 3 } })
  assert.deepEqual(
    [staleReport.leader, staleReport.partitionEpoch],
    [1, 7],
    'the replica has since been elected with a complete log',
  )
})

test('a replica that lost its files is neither added to the ISR by a stale request nor elected as last known leader', () => {
  const one = log({ isLost: true })
  const outside = { leader: 2, isr: [2, 3] }
  assert.deepEqual(after(outside, { one }), { ...outside, elr: [], leaderEpoch: 4, partitionEpoch: 8 })
  assert.equal(after(outside).partitionEpoch, 7, 'the log of the replica will be complete')
  assert.equal(after({ ...outside, replicas: [2, 3] }, { one }).partitionEpoch, 7, 'the broker is no longer a replica')
  const last = { leader: NO_LEADER, isr: [], lastKnownElr: [1] }
  const image = clusterImage([last])
  const next = written(image, planFailedLogs(image, { brokerId: 1, brokerEpoch: 11, logs: [one] }, CONFIG).sets)
  assert.deepEqual([partitionIn(next).leader, partitionIn(next).lastKnownElr], [NO_LEADER, undefined])
})

test('importing a log raises the leader epoch above the log’s epochs, and leaves the leader and the ISR unchanged', () => {
  const one = log({ isCopied: true, failedEpoch: 14 })
  for (const replicas of [[1], [1, 2, 3]]) {
    const state = after({ replicas, isr: replicas }, { one })
    assert.deepEqual([state.leader, state.isr, state.partitionEpoch], [1, replicas, 8])
    assert.ok(state.leaderEpoch > 14 + 100, 'other copies may have later epochs')
  }
  assert.equal(after({ leader: 2 }, { one }).partitionEpoch, 7, 'only the leader’s log affects the epoch')
  assert.equal(after({ leaderEpoch: 15 }, { one }).partitionEpoch, 7)
  assert.equal(
    after({}, { one: { ...one, failedEpoch: 2 ** 31 - 2 } }).partitionEpoch,
    7,
    'a leader epoch must fit into 32 bits',
  )
})

test('a sole candidate whose log is damaged is no candidate, and is recorded', () => {
  const image = clusterImage([{ isr: [1] }])
  const failed = { brokerId: 1, brokerEpoch: 11, logs: [log({ isLost: true, isDamaged: true })] }
  const { leader, isr, damagedReplica } = partitionIn(written(image, planFailedLogs(image, failed, CONFIG).sets))
  assert.deepEqual([leader, isr, damagedReplica], [NO_LEADER, [], 1])
})

const MIN_2 = { 'min.insync.replicas': '2' }
const UNCLEAN = { 'unclean.leader.election.enable': 'true' }
const HISTORY = { levels: { 'ottla.metadata': 5 } }
const RENEWED = { leaderEpoch: 5, partitionEpoch: 8 }
const LEADERLESS = { leader: NO_LEADER, isr: [], ...RENEWED }
const COPY_EPOCH_MAX = 2 ** 31 - 1 - 1000

/**
 * Broker 1 reports its log. Unless a row states otherwise, it leads in epoch 4, and the log has failed in that epoch.
 */
const REPORTS: readonly [rule: string, Partial<PartitionImage>, Partial<FailedLog>, Cluster, ChangedFields][] = [
  [
    'a copied log of the current epoch skips 1000 epochs',
    {},
    { isCopied: true },
    {},
    { leaderEpoch: 1004, partitionEpoch: 8 },
  ],
  [
    'a copied log may use the highest epoch',
    {},
    { isCopied: true, failedEpoch: COPY_EPOCH_MAX },
    {},
    { leaderEpoch: 2 ** 31 - 1, partitionEpoch: 8 },
  ],
  ['a copied log may not exceed the highest epoch', {}, { isCopied: true, failedEpoch: COPY_EPOCH_MAX + 1 }, {}, {}],
  [
    'a damaged last candidate is recorded',
    { isr: [1] },
    { isLost: true, isDamaged: true },
    HISTORY,
    { ...LEADERLESS, damagedReplica: 1 },
  ],
  ['damage without a loss is an ordinary failure', { isr: [1] }, { isDamaged: true }, HISTORY, RENEWED],
  [
    'a last candidate that starts without its log is not recorded as damaged',
    { isr: [1] },
    { isLost: true, failedEpoch: -1 },
    HISTORY,
    LEADERLESS,
  ],
  [
    'a log that was open in epoch 0 may be restored',
    { isr: [1], leaderEpoch: 0 },
    { isLost: true, failedEpoch: 0 },
    {},
    { leaderEpoch: 1, partitionEpoch: 8 },
  ],
  [
    'a loss that a follower reports in an earlier epoch counts',
    { leader: 2 },
    { isLost: true, knownEpoch: 3 },
    {},
    { isr: [2, 3], partitionEpoch: 8 },
  ],
  ['a loss that the leader reports in an earlier epoch is stale', {}, { isLost: true, knownEpoch: 3 }, {}, {}],
  [
    'a failure that the leader reports in an earlier epoch counts',
    {},
    { knownEpoch: 3 },
    {},
    { leader: 2, isr: [2, 3], ...RENEWED },
  ],
  ['a failure of an ELR member changes nothing', { leader: 2, isr: [2], elr: [1] }, {}, { configs: MIN_2 }, {}],
  [
    'a loss outside the candidates only fences the requests of the leader',
    { leader: 2, isr: [2, 3] },
    { isLost: true },
    {},
    { partitionEpoch: 8 },
  ],
  [
    'a loss of an ELR member removes it',
    { leader: 2, isr: [2], elr: [1] },
    { isLost: true },
    { configs: MIN_2 },
    { elr: undefined, partitionEpoch: 8 },
  ],
  [
    'the last ISR member is in doubt if two others can lead',
    { isr: [1], elr: [2, 3] },
    {},
    { configs: MIN_2 },
    { leader: 2, isr: [2], elr: [3], lastKnownElr: [1], ...RENEWED },
  ],
  [
    'the last ISR member stays in the ELR if only one other can lead',
    { isr: [1], elr: [2, 3] },
    {},
    { configs: MIN_2, fenced: [3] },
    { leader: 2, isr: [2], elr: [3, 1], ...RENEWED },
  ],
  [
    'with unclean elections, any live replica counts as one that can lead',
    { isr: [1], elr: [2] },
    {},
    { configs: { ...MIN_2, ...UNCLEAN } },
    { leader: 2, isr: [2], elr: undefined, lastKnownElr: [1], ...RENEWED },
  ],
  [
    'a leader that is not the last ISR member stays in the ELR',
    { isr: [1, 2], elr: [3] },
    {},
    { configs: { 'min.insync.replicas': '3' } },
    { leader: 2, isr: [2], elr: [3, 1], ...RENEWED },
  ],
  [
    'the last ISR member of a leaderless partition moves to the ELR',
    { leader: NO_LEADER, isr: [1] },
    {},
    { configs: UNCLEAN },
    { isr: [], elr: [1], partitionEpoch: 8 },
  ],
  [
    'a live replica in doubt is compared with the failed log',
    { isr: [1], lastKnownElr: [2] },
    {},
    { configs: MIN_2 },
    { ...LEADERLESS, lastKnownElr: [2, 1] },
  ],
  [
    'one live replica in doubt is enough for a comparison',
    { isr: [1], lastKnownElr: [2, 3] },
    {},
    { configs: MIN_2, fenced: [3] },
    { ...LEADERLESS, lastKnownElr: [2, 3, 1] },
  ],
  [
    'a lost log takes no part in the comparison',
    { isr: [1], lastKnownElr: [2] },
    { isLost: true },
    { configs: MIN_2 },
    LEADERLESS,
  ],
  [
    'an offline replica in doubt does not depose the leader',
    { isr: [1], lastKnownElr: [2] },
    {},
    { configs: MIN_2, fenced: [2] },
    RENEWED,
  ],
  [
    'a failure in an earlier epoch starts no comparison',
    { isr: [1], lastKnownElr: [2] },
    { failedEpoch: 0 },
    { configs: MIN_2 },
    {},
  ],
]
for (const [rule, partition, fields, cluster, expected] of REPORTS) {
  test(rule, () => {
    const image = clusterImage([partition], cluster)
    const { sets, success } = planFailedLogs(image, { brokerId: 1, brokerEpoch: 11, logs: [log(fields)] }, CONFIG)
    assert.deepEqual([success, changedFields(partitionIn(image), partitionIn(written(image, sets)))], [null, expected])
  })
}

test('a report from a broker that is not registered is stale', () => {
  const plan = planFailedLogs(clusterImage([{}]), { brokerId: 9, brokerEpoch: 19, logs: [log()] }, CONFIG)
  assert.deepEqual(plan, { sets: [], success: new ProtocolError('STALE_BROKER_EPOCH') })
})
