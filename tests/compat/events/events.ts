/** The events of the table. To add one, write its entry, and record it (tests/README.md). */
import { randomBytes } from 'node:crypto'
import type { Client } from '@ottla/client'
import { describeCluster, describeConfigs, incrementalAlterConfigs } from '@ottla/client/admin'
import { outlast } from '../../support/wait-until.ts'
import { IDS, PARTITIONS } from './cluster.ts'
import { BATCH_BYTES_MAX, type Layout, spread } from './topics.ts'
import type { Trial } from './trial.ts'
import type { Disturbance } from './verdict.ts'

export interface ClusterEvent {
  readonly name: string
  readonly disturbance: Disturbance
  /** Whether it sends records that any producer may fail to deliver. */
  readonly failsRecords?: true
  /** Whether it runs on the cluster that has `auto.create.topics.enable=false`. */
  readonly withoutAutoCreation?: true
  /** How often the producers refresh their metadata. Default: their own default, which is minutes. */
  readonly metadataAgeMs?: number
  /** Whether CI leaves it out. */
  readonly isLong?: true
  /** Must leave all brokers running. */
  readonly run: (trial: Trial) => Promise<void>
}

/** Steps are repeated, so that one run has several chances to meet a request at the wrong moment. */
const ROUNDS = [1, 2, 3]
/** aiokafka abandons a batch after 40 s. */
const MISSING_MS = 45_000
const SLOW_SYNC_MS = 300
/** Long enough for a broker to react to its slow disk. */
const SLOW_DISK_MS = 30_000

export const EVENTS: readonly ClusterEvent[] = [
  {
    name: 'new-topic',
    disturbance: 'rejection',
    withoutAutoCreation: true,
    async run(trial) {
      await trial.topics.create()
      trial.burst()
      await trial.underLoad(() => trial.topics.untilOpen())
    },
  },
  {
    name: 'auto-created-topic',
    disturbance: 'rejection',
    run: (trial) => trial.underLoad(async () => trial.burst()),
  },
  {
    name: 'missing-topic',
    disturbance: 'none',
    failsRecords: true,
    withoutAutoCreation: true,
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
    disturbance: 'none',
    withoutAutoCreation: true,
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
    disturbance: 'rejection',
    metadataAgeMs: 1_000,
    async run(trial) {
      await trial.begin()
      for (const round of ROUNDS) await trial.underLoad(() => trial.topics.grow(PARTITIONS + round))
    },
  },
  {
    name: 'oversized-record',
    disturbance: 'none',
    failsRecords: true,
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
    disturbance: 'rejection',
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
    disturbance: 'rejection',
    async run(trial) {
      await trial.begin(spread(2))
      // First all brokers hand over leaders at once. Then one broker hands over all of them, as in a drain.
      const allOn = (replicas: number[]): Layout => Array(PARTITIONS).fill(replicas)
      for (const layout of [spread(2, 1), allOn([1, 2]), allOn([2, 3])])
        await trial.underLoad(() => trial.topics.reassign(layout))
    },
  },
  {
    name: 'moved-directory',
    disturbance: 'none',
    async run(trial) {
      await trial.begin()
      await trial.underLoad(() => trial.topics.swapDirectories({ nodeId: 1, partition: 0 }))
    },
  },
  {
    name: 'rolling-restart',
    disturbance: 'rejection',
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
    disturbance: 'crash',
    async run(trial) {
      await trial.begin()
      // Kafka names a random broker as its controller.
      const { controllerId } = await describeCluster(trial.cluster.client)
      await trial.underLoad(async () => {
        await trial.cluster.broker(controllerId).kill()
        await trial.topics.untilLedWithout(controllerId)
      })
      await restart(trial, controllerId)
    },
  },
  {
    name: 'slow-disk',
    disturbance: 'rejection',
    isLong: true,
    async run(trial) {
      await trial.begin()
      await setDemotion(trial.cluster.client, true)
      trial.cluster.delaySyncs(2, SLOW_SYNC_MS)
      await trial.underLoad(() => outlast(SLOW_DISK_MS))
      trial.cluster.delaySyncs(2, 0)
      // In a repeated run, the replicas would otherwise return only after minutes.
      await setDemotion(trial.cluster.client, false)
      await trial.underLoad(() => trial.topics.untilInSync())
    },
  },
]

/** The load pauses while the process starts, which would take much longer beside it on a small machine. */
async function restart(trial: Trial, id: number): Promise<void> {
  await trial.cluster.restart(id)
  await trial.underLoad(() => trial.topics.untilInSync())
}

/** Lets the brokers move leaders away from a slow disk, if they have that setting. */
async function setDemotion(client: Client, isEnabled: boolean): Promise<void> {
  const name = 'slow.disk.demotion.enable'
  const [described] = await describeConfigs(client, [{ type: 'broker', name: '1' }], { names: [name] })
  if (described!.error !== null) throw described!.error
  if (described!.entries.length === 0) return
  const changes = [{ name, operation: 'set' as const, value: `${isEnabled}` }]
  const [altered] = await incrementalAlterConfigs(client, [{ resource: { type: 'broker', name: '' }, changes }])
  if (altered!.error !== null) throw altered!.error
}
