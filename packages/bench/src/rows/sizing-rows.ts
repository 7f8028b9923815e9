/**
 * The costs of writing, from which docs/operate/performance.md derives its rules (page/sizing.ts): with and without
 * TLS, for one replica, and for the leader and a follower of three. Topics have the default durability, so every
 * replica fsyncs.
 */
import { bytesOf, type Produce, prepareProduce, SMALL_BATCH } from '../loads/replay.ts'
import { spentBetween, threadTimes } from '../process-usage.ts'
import { type Contender, OTTLA, type Row } from '../row.ts'
import type { Field } from '../systems/field.ts'
import type { LiveBroker } from '../systems/system.ts'
import { temporaryTopic } from '../systems/topics.ts'
import type { Work } from '../workbench.ts'

/** The name of the contender whose clients and brokers use TLS. */
export const WITH_TLS = 'with TLS'

interface Sizing {
  readonly load: Produce
  readonly replicas: number
  readonly unit: 's/GB' | 'µs/request'
}

const BATCHES: Produce = { ...SMALL_BATCH, partitions: 6, connections: 4, requests: 600 }
const SINGLE_RECORDS: Produce = { partitions: 1, records: 1, valueBytes: 100, connections: 32, depth: 1, requests: 800 }
/** V8 optimizes a function after many calls, which small requests provide fastest. */
const PRIMING = { records: 2, valueBytes: 100, connections: 4, depth: 1, requests: 1000 }

export function sizingRows(field: Field): Row[] {
  const row = (workload: string, sizing: Sizing): Row => ({
    name: `sizing: ${workload}`,
    warmUp: 'flat',
    shown: (sizing.replicas === 1 ? ['CPU'] : ['leader', 'follower']).map((whose) => `${whose} ${sizing.unit}`),
    contenders: [contenderOf(field, sizing, false), contenderOf(field, sizing, true)],
  })
  return [
    row('16 KB batches, one replica', { load: BATCHES, replicas: 1, unit: 's/GB' }),
    row('16 KB batches, three replicas', { load: { ...BATCHES, requests: 300 }, replicas: 3, unit: 's/GB' }),
    row('single records, one replica', { load: SINGLE_RECORDS, replicas: 1, unit: 'µs/request' }),
    row('single records, three replicas', {
      load: { ...SINGLE_RECORDS, requests: 400 },
      replicas: 3,
      unit: 'µs/request',
    }),
  ]
}

/** Each replica has its own broker, and the first broker leads every partition. Each round has a new topic. */
function contenderOf({ bench, ottla }: Field, sizing: Sizing, usesTls: boolean): Contender {
  const { load, replicas } = sizing
  const open: Contender['open'] = async (stack) => {
    const cluster = stack.use(await ottla.start({ brokers: replicas, isComplete: true, replicatesOverTls: usesTls }))
    const address = usesTls ? cluster.tlsAddress! : cluster.bootstrap.split(',')[0]!
    const options = {
      partitions: load.partitions,
      durability: 'synced',
      replicas: Array.from({ length: replicas }, (_, index) => index + 1),
      // Otherwise a slow follower could drop out of the ISR, and out of the measurement.
      settings: { 'min.insync.replicas': `${replicas}` },
    } as const
    const round = async (sent: Produce) => {
      const topic = bench.newName()
      await using _topic = await temporaryTopic(cluster, topic, options)
      const produce = prepareProduce(bench, { address, topic }, { ...sent, usesTls })
      await bench.sync()
      await using _pages = await bench.warmPages(bench.count(bytesOf(sent) * replicas))
      return await bench.meter(cluster.pids, () => byRole(cluster, { ...sizing, load: sent }, produce))
    }
    await round({ ...load, ...PRIMING })
    return () => round(load)
  }
  return { name: usesTls ? WITH_TLS : OTTLA, install: ottla.install, open }
}

/** Runs the load, and adds the CPU time of the leader and of the average follower, if there are followers. */
export async function byRole(
  { pids }: LiveBroker,
  { load, unit }: Pick<Sizing, 'load' | 'unit'>,
  produce: () => Promise<{ requests: number; seconds: number }>,
): Promise<Work> {
  const [leader, followers] = [pids.slice(0, 1), pids.slice(1)]
  const [leaderBefore, followersBefore] = [threadTimes(leader), threadTimes(followers)]
  const { requests, seconds } = await produce()
  const bytes = bytesOf({ ...load, connections: 1, requests })
  const work = unit === 's/GB' ? { bytes, seconds } : { requests, seconds }
  if (followers.length === 0) return work
  const units = unit === 's/GB' ? bytes / 1e9 : requests / 1e6
  const more = {
    [`leader ${unit}`]: spentBetween(leaderBefore, threadTimes(leader)).work / units,
    [`follower ${unit}`]: spentBetween(followersBefore, threadTimes(followers)).work / followers.length / units,
  }
  return { ...work, more }
}
