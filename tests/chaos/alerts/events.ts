/** The faults of which an operator must learn, each with its alerts and with what `ottla top` must say. */
import { appendFileSync, globSync, mkdirSync, rmSync, statfsSync, writeFileSync } from 'node:fs'
import { systemClock, systemTimers } from '@ottla/base/time'
import type { Client } from '@ottla/client'
import { alterGroupOffsets, createTopics, deleteGroups, deleteTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { Child } from '../../support/child.ts'
import { succeed } from '../../support/processes.ts'
import { outlast, waitUntil } from '../../support/wait-until.ts'
import { HOUR_MS } from './ordinary-life.ts'
import { DISK_BYTES, type WatchedCluster } from './watched-cluster.ts'

interface Scene {
  readonly cluster: WatchedCluster
  readonly client: Client
  /** Takes the repair. */
  readonly undo: AsyncDisposableStack
}

export interface AlertEvent {
  readonly name: string
  readonly alerts: readonly string[]
  /** The alerts on true consequences, which may fire too. */
  readonly consequences?: readonly string[]
  readonly top: RegExp
  readonly cause: (scene: Scene) => Promise<void>
}

const DAY_SECONDS = 86_400
const OF_LOST_BROKER = ['OttlaUnderReplicated', 'OttlaBrokerDown', 'OttlaBrokerUnreachable']

export const EVENTS: readonly AlertEvent[] = [
  {
    name: 'a certificate has 20 days left',
    alerts: ['OttlaCertificateExpiring'],
    top: /Warning: Broker 2: The certificate "CN=broker-2" of listener SSL expires at/,
    cause: async (scene) => certify(scene, 20),
  },
  {
    name: 'a certificate runs out',
    alerts: ['OttlaCertificateExpiresNow'],
    top: /PROBLEM: Broker 2 cannot be queried: .*certificate/,
    cause: async (scene) => certify(scene, 25 / DAY_SECONDS),
  },
  {
    name: 'a group is stuck, and its coordinator restarts',
    alerts: ['OttlaGroupStuck', 'OttlaGroupLate', 'OttlaGroupVeryLate'],
    top: /PROBLEM: Group "billing" makes no progress in partition invoices-0/,
    async cause(scene) {
      const { cluster } = scene
      await commitInOldTopic(scene, 0)
      const isPending = async () => (await cluster.query('ALERTS{alertname="OttlaGroupStuck"}')).length > 0
      await waitUntil('the alert to be pending', isPending, { intervalMs: 1000 })
      const id = await cluster.reporterOf('ottla_group_stuck')
      await cluster.broker(id).stop()
      await cluster.start(id)
    },
  },
  {
    name: 'a group commits beyond the end',
    alerts: ['OttlaGroupAhead'],
    top: /Warning: Group "billing" has committed an offset beyond the end/,
    cause: (scene) => commitInOldTopic(scene, 1000),
  },
  {
    name: 'the metadata store is down',
    alerts: ['OttlaMetadataStoreDown'],
    top: /PROBLEM: Broker 1: The metadata store is unreachable/,
    async cause({ cluster, undo }) {
      await cluster.etcd.kill()
      undo.defer(() => cluster.etcd.restart())
    },
  },
  {
    name: 'the controller is killed',
    alerts: ['OttlaBrokerDown', 'OttlaUnderReplicated'],
    top: /PROBLEM: Broker \d cannot be reached/,
    cause: async (scene) => await kill(scene, await scene.cluster.reporterOf('ottla_active_controller == 1')),
  },
  {
    name: 'the only replica of a partition is lost',
    alerts: ['OttlaLeaderless', 'OttlaBrokerDown'],
    consequences: OF_LOST_BROKER,
    top: /PROBLEM: A partition of topic "single" has no leader/,
    async cause(scene) {
      await createTopics(scene.client, [{ name: 'single', assignments: [[3]] }])
      scene.undo.defer(async () => void (await deleteTopics(scene.client, ['single'])))
      await kill(scene, 3)
    },
  },
  {
    name: 'two brokers are killed',
    alerts: ['OttlaUnderMinIsr', 'OttlaBrokerDown'],
    consequences: [...OF_LOST_BROKER, 'OttlaHealthUnknown'],
    top: /PROBLEM: Brokers 3, 4 cannot be reached.*PROBLEM: .*Writes with acks=all fail/s,
    cause: async (scene) => void (await Promise.all([3, 4].map((id) => kill(scene, id)))),
  },
  {
    name: "a disk fails under a topic's segments",
    alerts: ['OttlaLogFailed'],
    consequences: ['OttlaSyncFailed', 'OttlaJournalErrors', 'OttlaUnderReplicated', 'OttlaBackgroundTaskFailing'],
    top: /PROBLEM: (Broker 3 cannot use|.*Logs are offline on broker 3)/,
    async cause({ cluster, undo }) {
      const calls = 'pwrite64,pwritev,fsync,fdatasync'
      const failing = ['-e', `trace=${calls}`, '-e', `inject=${calls}:error=EIO`, '-o', '/dev/null']
      const segments = globSync(`${cluster.disk(3)}/data/orders-*/*.log`).flatMap((path) => ['-P', path])
      const strace = new Child(['strace', '-f', '-p', `${cluster.broker(3).pid}`, ...failing, ...segments])
      undo.defer(async () => void (await strace.stop()))
    },
  },
  {
    name: 'a disk has 10 % left',
    alerts: ['OttlaDiskLow'],
    top: /Warning: The disk of broker 1 at .* has \d+ % free space left/,
    cause: async (scene) => fill(scene, 0.1 * DISK_BYTES),
  },
  {
    name: 'a disk is below its reserve',
    alerts: ['OttlaDiskBelowReserve', 'OttlaDiskFull'],
    consequences: ['OttlaDiskLow', 'OttlaUnderReplicated'],
    top: /PROBLEM: The disk of broker 1 at .* has \d+ % free space left/,
    cause: async (scene) => fill(scene, 7 * 1024 * 1024),
  },
  {
    name: 'a stray directory of unknown origin appears',
    alerts: ['OttlaStrays'],
    top: /Warning: Broker 2: .*stray/,
    async cause({ cluster, undo }) {
      const path = `${cluster.disk(2)}/data/old-0.0123456789abcdef0123456789abcdef-stray`
      mkdirSync(path)
      writeFileSync(`${path}/00000000000000000000.log`, Buffer.alloc(100_000))
      await cluster.ottla('broker', 'strays')
      undo.defer(async () => {
        rmSync(path, { recursive: true })
        await cluster.ottla('broker', 'strays')
      })
    },
  },
  {
    name: 'a broker is starved of CPU',
    alerts: ['OttlaBrokerStalled'],
    consequences: [...OF_LOST_BROKER, 'OttlaHealthUnknown'],
    top: /Warning: Broker 2: This process .*\nIt was waiting for a core/,
    async cause({ cluster, undo }) {
      const pid = `${cluster.broker(2).pid}`
      await using starving = new AsyncDisposableStack()
      // The event loop gets only what a busy loop on the same core leaves to the idle class.
      starving.use(new Child(['taskset', '-c', '0', 'sh', '-c', 'while :; do :; done']))
      await succeed('taskset', ['-p', '-c', '0', pid])
      await succeed('chrt', ['--idle', '-p', '0', pid])
      undo.defer(async () => void (await succeed('taskset', ['-p', 'ffffffff', pid])))
      starving.defer(async () => void (await succeed('chrt', ['--other', '-p', '0', pid])))
      await outlast(45_000)
    },
  },
  {
    name: 'a disk fills at 15 MiB a minute',
    alerts: ['OttlaDiskFilling'],
    top: /Warning: Broker 4: At its present rate, the disk of .* will be full at about/,
    async cause({ cluster, undo }) {
      const path = `${cluster.disk(4)}/filler`
      const grow = (): void => {
        appendFileSync(path, Buffer.alloc(1024 * 1024))
        timer = systemTimers.after(4_000, grow)
      }
      let timer = systemTimers.after(0, grow)
      undo.defer(() => {
        timer.cancel()
        rmSync(path)
      })
    },
  },
]

function certify({ cluster, undo }: Scene, days: number): void {
  cluster.certify(2, days)
  undo.defer(() => cluster.certify(2, 365))
}

async function kill({ cluster, undo }: Scene, id: number): Promise<void> {
  await cluster.broker(id).kill()
  undo.defer(() => cluster.start(id))
}

/** The topic's only record is an hour old, so the group need not wait for that long. */
async function commitInOldTopic({ client, undo }: Scene, offset: number): Promise<void> {
  await createTopics(client, [{ name: 'invoices', replicationFactor: 3, partitions: 1 }])
  await using producer = new Producer(client)
  await producer.send('invoices', { value: 'unpaid', timestampMs: systemClock.wallMs() - HOUR_MS })
  await alterGroupOffsets(client, 'billing', { offsets: [{ topic: 'invoices', partition: 0, offset }] })
  undo.defer(async () => {
    await deleteGroups(client, ['billing'])
    await deleteTopics(client, ['invoices'])
  })
}

function fill({ cluster, undo }: Scene, leftBytes: number): void {
  const path = `${cluster.disk(1)}/filler`
  const { bavail, bsize } = statfsSync(cluster.disk(1))
  writeFileSync(path, Buffer.alloc(Math.floor(bavail * bsize - leftBytes)))
  undo.defer(() => rmSync(path))
}
