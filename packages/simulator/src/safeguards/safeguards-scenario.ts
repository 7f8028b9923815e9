/**
 * Aims at the mechanisms that protect ordinary topics from a single stale or damaged party. Each run stages one fault,
 * whose details the seed chooses. Random fault schedules seldom produce these situations, or avoid them because records
 * may be lost by design.
 */
import { TRANSACTION_TOPIC } from '@ottla/broker/testing/internals.ts'
import { incrementalAlterConfigs } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { batchesIn } from '@ottla/protocol/records'
import { fileName, LOG_SUFFIX } from '@ottla/storage'
import { partitionDirectory, replicaLog, savedRecords } from '../checkers/replica-logs.ts'
import { committedLog } from '../final-checks.ts'
import type { Scenario } from '../search/scenario.ts'
import { RECOVERY_TIMEOUT_MS, SafeguardRun, TOPIC_PARTITION, TRANSACTION_TIMEOUT_MS } from './safeguard-run.ts'

const FAULTS = [raiseLimitDuringPartition, damageSoleCandidate, corruptHeader, interruptTransaction]

/** Each limit deletes records once the topic has been idle for a few seconds, and `change` lifts it. */
const LIMITS = [
  { configs: { 'retention.ms': '4000' }, change: { name: 'retention.ms', value: '-1' } },
  {
    configs: { 'cleanup.policy': 'compact', 'max.compaction.lag.ms': '4000' },
    change: { name: 'cleanup.policy', value: 'delete' },
  },
] as const

/** The positions in a batch of the lowest bytes of its base offset and its leader epoch. */
const [OFFSET_BYTE, EPOCH_BYTE] = [7, 15]

export const SAFEGUARDS_SCENARIO: Scenario = {
  name: 'safeguards',
  summary: 'stale settings, a damaged sole candidate, corrupt batch headers, and hanging transactions',
  faultsMs: 0,
  expected: [],
  knownFaults: [],
  run: async (trial) => {
    await using run = await SafeguardRun.start(trial)
    const fault = FAULTS[trial.seed % FAULTS.length]!
    trial.log(fault.name)
    return [...(await fault(run)), ...run.mistakes]
  },
}

/** A limit is lifted while one replica is cut off from the metadata store. That replica then leads. */
async function raiseLimitDuringPartition(run: SafeguardRun): Promise<string[]> {
  const { cluster, client, trial } = run
  const replicas = run.shuffledIds()
  const { configs, change } = LIMITS[trial.has('compaction') ? 1 : 0]
  await run.createTopic(replicas, configs)
  await run.send()
  cluster.partitionFromStore(replicas[0], trial.pick('unresponsive-store', ['cut', 'still']))
  const resource = { type: 'topic', name: TOPIC_PARTITION.topic } as const
  const lifting = incrementalAlterConfigs(client, [{ resource, changes: [{ ...change, operation: 'set' }] }])
  lifting.catch(() => {})
  const isLifted = (): boolean =>
    cluster.image.topicsByName.get(TOPIC_PARTITION.topic)!.configs.get(change.name) === change.value
  await cluster.time.run(2_000)
  // If the controller was cut off, the change comes after the records have expired.
  const isInTime = isLifted()
  await cluster.time.run(15_000)
  const anomalies = run.hasLogged('retention.paused') ? [] : ['silent: no broker has logged that deletion is paused']
  cluster.healToStore(replicas[0])
  await cluster.time.run(3_000)
  await run.settle()
  return [...(isInTime ? await run.expect(run.sent) : []), ...anomalies]
}

/** The followers stop, and the leader then loses records that a follower has. It restarts first. */
async function damageSoleCandidate(run: SafeguardRun): Promise<string[]> {
  const { cluster, trial, random } = run
  const [sole, ...followers] = run.shuffledIds()
  const cachesWrites = trial.has('write-caching')
  await run.createTopic([sole, ...followers], { 'write.caching': `${cachesWrites}`, 'min.insync.replicas': '1' })
  for (const id of followers) {
    await run.send()
    await cluster.stopBroker(id)
  }
  const replicated = [...run.sent]
  await run.send()
  if (cachesWrites) cluster.crashBroker(sole, { power: true })
  else {
    await cluster.stopBroker(sole)
    const file = cluster.disk(sole).open(segmentOf(run, sole))
    file.truncate(positionOf(run, sole, 1 + random.below(replicated.length - 1)))
    file.close()
  }
  await cluster.startBroker(sole)
  // The broker is named as the leader until it has reported the loss, but its log is offline meanwhile.
  await cluster.time.run(1_000 + random.below(RECOVERY_TIMEOUT_MS / 2))
  const anomalies = run.state.leader < 0 ? [] : [`elected: broker ${sole} leads without waiting for the other replicas`]
  const isAbandoned = trial.has('followers-stay-away', 4)
  if (isAbandoned) await cluster.time.untilTrue(() => run.state.leader === sole)
  for (const id of followers) await cluster.startBroker(id)
  await run.settle()
  if (!run.hasLogged(isAbandoned ? 'election.recovery-timed-out' : 'election.unclean')) {
    anomalies.push('silent: the election was not reported as unclean')
  }
  return [...(isAbandoned ? [] : await run.expect(replicated)), ...anomalies]
}

/** All brokers stop, and a bit of a base offset or a leader epoch flips on the preferred leader. */
async function corruptHeader(run: SafeguardRun): Promise<string[]> {
  const { cluster, trial, random } = run
  const replicas = run.shuffledIds()
  const [damaged] = replicas
  await run.createTopic(replicas, { 'min.insync.replicas': '2' })
  await run.send()
  await cluster.stopBroker(damaged)
  await cluster.startBroker(damaged)
  await run.settle()
  await run.send()
  await cluster.time.run(1_000)
  const { bytes } = replicaLog(cluster.disk(damaged), damaged, TOPIC_PARTITION)
  // After a crash, the last batches have no checksum yet, and only a value that is out of order can be detected.
  const isCrash = trial.has('crash')
  if (isCrash) for (const id of replicas) cluster.crashBroker(id, { power: false })
  else await cluster.time.until(Promise.all(replicas.map((id) => cluster.endBroker(id))))
  const index = trial.has('last-batch') ? run.sent.length - 1 : random.below(run.sent.length)
  const byte = positionOf(run, damaged, index) + trial.pick('epoch', [OFFSET_BYTE, EPOCH_BYTE])
  cluster.flipBit(damaged, segmentOf(run, damaged), 8 * byte + (isCrash ? 5 + random.below(3) : random.below(8)))
  await cluster.time.until(Promise.all(replicas.map((id) => cluster.launchBroker(id))))
  await cluster.time.run(10_000)
  return replicas.flatMap((id) => {
    if (savedRecords(cluster.disk(id), TOPIC_PARTITION).length > 0)
      return [`diverged: broker ${id} has truncated committed records`]
    return replicaLog(cluster.disk(id), id, TOPIC_PARTITION).bytes.equals(bytes)
      ? []
      : [`corrupt: the log of broker ${id} has changed`]
  })
}

/**
 * The partition's leader misses a commit, and the coordinator stops before it can resend the marker. After a long
 * outage, the coordinator returns, with or without its state.
 */
async function interruptTransaction(run: SafeguardRun): Promise<string[]> {
  const { cluster, trial } = run
  const { time } = cluster
  const producer = new Producer(run.client, { transactionalId: 'app', transactionTimeoutMs: TRANSACTION_TIMEOUT_MS })
  await time.until(producer.transaction(async () => {}))
  const coordinator = cluster.image.topicsByName.get(TRANSACTION_TOPIC)!.partitions[0]!.leader
  const leader = run.shuffledIds().find((id) => id !== coordinator)!
  await run.createTopic([leader])
  await time.until(
    producer.transaction(async (transaction) => {
      await transaction.send(TOPIC_PARTITION.topic, { value: 'committed' })
      cluster.crashBroker(leader, { power: false })
    }),
  )
  await time.until(producer.close())
  if (trial.has('coordinator-crash')) cluster.crashBroker(coordinator, { power: false })
  else await cluster.stopBroker(coordinator)
  await cluster.startBroker(leader)
  await time.run(4 * TRANSACTION_TIMEOUT_MS)
  const isForgotten = trial.has('lost-coordinator-state')
  const disk = cluster.disk(coordinator)
  const directory = partitionDirectory(disk, { topic: TRANSACTION_TOPIC, partition: 0 })!
  const files = disk.list(directory).map(({ name }) => `${directory}/${name}`)
  if (isForgotten) {
    cluster.loseFiles(coordinator, files)
    // A sole replica without its files stays offline until an operator gives them up.
    const changes = [{ name: 'unclean.leader.election.enable', value: 'true', operation: 'set' }] as const
    const resource = { type: 'topic', name: TRANSACTION_TOPIC } as const
    await time.until(incrementalAlterConfigs(run.client, [{ resource, changes }]))
  }
  await cluster.startBroker(coordinator)
  await time.run(TRANSACTION_TIMEOUT_MS)
  const { open, records } = committedLog(cluster, TOPIC_PARTITION)
  if (open.length > 0) return ['hanging: the transaction has no marker']
  if (isForgotten)
    return records.length > 0 || run.hasLogged('transaction.hanging-aborted')
      ? []
      : ['silent: the abort was not logged']
  return records.length === 1 ? [] : ['lost: a committed transaction was aborted']
}

function segmentOf({ cluster }: SafeguardRun, id: number): string {
  return `${partitionDirectory(cluster.disk(id), TOPIC_PARTITION)}/${fileName(0, LOG_SUFFIX)}`
}

/** The position of the batch with this index in a broker's log. */
function positionOf({ cluster }: SafeguardRun, id: number, index: number): number {
  const batches = [...batchesIn(replicaLog(cluster.disk(id), id, TOPIC_PARTITION).bytes)]
  return batches.slice(0, index).reduce((sum, { length }) => sum + length, 0)
}
