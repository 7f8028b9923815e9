/** The events of the table. To add one, write its entry, and record it (tests/README.md). */
import { randomBytes } from 'node:crypto'
import { describeCluster } from '@ottla/client/admin'
import type { Settings } from '../../support/kafka-cluster.ts'
import { outlast } from '../../support/wait-until.ts'
import type { TestedClient } from './clients.ts'
import { IDS, PARTITIONS } from './cluster.ts'
import { BATCH_BYTES_MAX, type Layout, spread } from './topics.ts'
import type { Trial } from './trial.ts'

export interface ClusterEvent {
  readonly name: string
  /** Settings of the brokers. */
  readonly settings?: Settings
  /** Whether it concerns only producers, or the creation or deletion of their topics. */
  readonly withoutReaders?: true
  /** How often the clients refresh their metadata. Default: their own default, which is minutes. */
  readonly metadataAgeMs?: number
  /** Marks the events of disks. `fault` is the name of the same event with default settings. */
  readonly disk?: { readonly fault: string; readonly isDemoted: boolean }
  /** Must leave all brokers running. */
  readonly run: (trial: Trial) => Promise<void>
}

/** Steps are repeated, so that one run has several chances to meet a request at the wrong moment. */
const ROUNDS = [1, 2, 3]
/** aiokafka abandons a batch after 40 s. */
const MISSING_MS = 45_000
const WITHOUT_AUTO_CREATION = { 'auto.create.topics.enable': 'false' }
/** The events of disks last long, so a lighter load is enough. */
const DISK_LOAD_INTERVAL_MS = 500

export const EVENTS: readonly ClusterEvent[] = [
  {
    name: 'new-topic',
    withoutReaders: true,
    settings: WITHOUT_AUTO_CREATION,
    async run(trial) {
      await trial.topics.create()
      trial.burst()
      await trial.underLoad(() => trial.topics.untilOpen())
    },
  },
  {
    name: 'auto-created-topic',
    withoutReaders: true,
    run: (trial) => trial.underLoad(async () => trial.burst()),
  },
  {
    name: 'missing-topic',
    withoutReaders: true,
    settings: WITHOUT_AUTO_CREATION,
    async run(trial) {
      await trial.begin()
      await trial.deleteTopics()
      trial.send()
      await outlast(MISSING_MS)
      await trial.topics.create()
      await trial.topics.untilOpen()
    },
  },
  {
    name: 'recreated-topic',
    withoutReaders: true,
    settings: WITHOUT_AUTO_CREATION,
    async run(trial) {
      await trial.begin()
      for (const _ of ROUNDS) {
        await trial.deleteTopics()
        await trial.topics.create()
        await trial.topics.untilOpen()
        trial.burst()
      }
    },
  },
  {
    name: 'grown-topic',
    metadataAgeMs: 1_000,
    async run(trial) {
      await trial.begin()
      for (const round of ROUNDS) await trial.underLoad(() => trial.topics.grow(PARTITIONS + round))
    },
  },
  {
    name: 'oversized-record',
    withoutReaders: true,
    async run(trial) {
      await trial.begin()
      trial.burst()
      // Compression does not help a random value.
      trial.send([randomBytes(1.5 * BATCH_BYTES_MAX).toString('base64url')])
      trial.burst()
    },
  },
  {
    name: 'moved-leader',
    async run(trial) {
      await trial.begin()
      for (const round of ROUNDS) {
        await trial.topics.reassign(spread(3, round))
        await trial.underLoad(() => trial.topics.electPreferred())
      }
    },
  },
  {
    name: 'moved-replica',
    async run(trial) {
      await trial.begin({ layout: spread(2) })
      // First all brokers hand over leaders at once. Then one broker hands over all of them, as in a drain.
      const allOn = (replicas: number[]): Layout => Array(PARTITIONS).fill(replicas)
      for (const layout of [spread(2, 1), allOn([1, 2]), allOn([2, 3])])
        await trial.underLoad(() => trial.topics.reassign(layout))
    },
  },
  {
    name: 'moved-directory',
    async run(trial) {
      await trial.begin()
      await trial.underLoad(() => trial.topics.swapDirectories({ nodeId: 1, partition: 0 }))
    },
  },
  {
    name: 'rolling-restart',
    async run(trial) {
      await trial.begin()
      for (const id of IDS) {
        await trial.underLoad(() => trial.cluster.broker(id).stop())
        await restart(trial, id)
      }
    },
  },
  {
    name: 'kill',
    async run(trial) {
      // Kafka names a random broker as its controller.
      const { controllerId } = await describeCluster(trial.cluster.client)
      await trial.begin({ group: controllerId })
      await trial.underLoad(async () => {
        await trial.cluster.broker(controllerId).kill()
        await trial.topics.untilLedWithout(controllerId)
      })
      await restart(trial, controllerId)
    },
  },
  ...diskEvents('slow-disk', { syncMs: 300, durationMs: 30_000 }),
  ...diskEvents('stalled-disk', { syncMs: 7_000, durationMs: 35_000 }),
  // A broker hands over its leaderships after 30 s.
  ...diskEvents('hung-disk', { syncMs: Number.POSITIVE_INFINITY, durationMs: 40_000 }),
]

export function clientsIn({ withoutReaders }: ClusterEvent, clients: readonly TestedClient[]): TestedClient[] {
  return clients.filter(({ role }) => role === 'sender' || !withoutReaders)
}

/** The load pauses while the process starts, which would take much longer beside it on a small machine. */
async function restart(trial: Trial, id: number): Promise<void> {
  await trial.cluster.restart(id)
  await trial.underLoad(() => trial.topics.untilInSync())
}

/**
 * Delays each fsync of the groups' coordinator, with default settings and with the demotion. Another broker coordinates
 * the transactions, so that they get as far as sending their offsets.
 */
function diskEvents(fault: string, { syncMs, durationMs }: { syncMs: number; durationMs: number }): ClusterEvent[] {
  const run = async (trial: Trial): Promise<void> => {
    const { controllerId } = await describeCluster(trial.cluster.client)
    const id = IDS.find((one) => one !== controllerId)!
    await trial.begin({ layout: spread(3).slice(0, IDS.length), group: id, transaction: controllerId })
    await trial.underLoad(async () => {
      trial.cluster.delaySyncs(id, syncMs)
      await outlast(durationMs)
      trial.cluster.delaySyncs(id, 0)
      await trial.topics.untilInSync()
    }, DISK_LOAD_INTERVAL_MS)
  }
  return [
    { name: fault, disk: { fault, isDemoted: false }, run },
    {
      name: `${fault}-demoted`,
      disk: { fault, isDemoted: true },
      settings: { 'slow.disk.demotion.enable': 'true' },
      run,
    },
  ]
}
