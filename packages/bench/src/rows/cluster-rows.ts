/**
 * Several brokers on one machine (`ottla start --brokers N`): the gain of a second broker, and the cost of more
 * brokers.
 */
import { bytesOf, type Produce, prepareProduce } from '../loads/replay.ts'
import { type Contender, GENERATOR, type Row } from '../row.ts'
import type { Field } from '../systems/field.ts'
import type { Durability, System } from '../systems/system.ts'
import { createTopic } from '../systems/topics.ts'
import type { Workbench } from '../workbench.ts'

/** The name of the contender with which the rows of `cores` compare. */
export const ONE_BROKER = 'one broker'

interface Cluster {
  readonly brokers: number
  readonly durability: Durability
  /** Its requests are divided among the brokers. */
  readonly load: Produce
  /** Whether the work is counted in bytes, because the contenders send the same records in different requests. */
  readonly countsBytes?: boolean
}

const TWO_BROKERS: Cluster = {
  brokers: 2,
  durability: 'cached',
  // Deep pipelining batches the requests and responses, so the generator takes little from the shared cores.
  load: { partitions: 1, records: 1, valueBytes: 100, connections: 8, depth: 50, requests: 16_000 },
}
/**
 * Producers whose keys spread their records over twelve partitions. Each request has the batches of the partitions that
 * its broker leads.
 */
const FOUR_BROKERS: Cluster = {
  brokers: 4,
  durability: 'synced',
  load: { partitions: 3, records: 10, valueBytes: 100, connections: 4, depth: 1, requests: 3200 },
  countsBytes: true,
}
const ALL_ON_ONE_BROKER = { brokers: 1, load: { ...FOUR_BROKERS.load, partitions: 12, requests: 800 } }

export function clusterRows({ bench, ottla, release }: Field): Row[] {
  const row = (name: string, cluster: Cluster, onOneBroker: Partial<Cluster>): Row => ({
    name,
    warmUp: 'flat',
    shown: cluster.countsBytes === true ? ['CPU s/GB'] : ['requests/s', 'CPU µs/request', GENERATOR],
    contenders: [
      contenderOf(bench, ottla, cluster),
      contenderOf(bench, release, cluster),
      { ...contenderOf(bench, ottla, { ...cluster, ...onOneBroker }), name: ONE_BROKER },
    ],
  })
  return [
    row('cores: two brokers, single records, cached', TWO_BROKERS, { brokers: 1 }),
    row('cores: four brokers, batches of 1 KB, synced', FOUR_BROKERS, ALL_ON_ONE_BROKER),
  ]
}

/** Each broker leads one topic, and has its own generator. */
function contenderOf(bench: Workbench, system: System, shape: Cluster): Contender {
  const { brokers, durability, load, countsBytes = false } = shape
  const open: Contender['open'] = async (stack) => {
    const cluster = stack.use(await system.start({ brokers }))
    const loads = cluster.bootstrap.split(',').map(async (address, index) => {
      const topic = bench.newName()
      await createTopic(cluster, topic, { partitions: load.partitions, durability, replicas: [index + 1] })
      return prepareProduce(bench, { address, topic }, { ...load, requests: load.requests / brokers })
    })
    const generators = await Promise.all(loads)
    await bench.program('replay')
    return async () => {
      await bench.sync()
      return await bench.meter(cluster.pids, async () => {
        const done = await Promise.all(generators.map((produce) => produce()))
        const requests = done.reduce((sum, one) => sum + one.requests, 0)
        return countsBytes ? { bytes: bytesOf({ ...load, connections: 1, requests }) } : { requests }
      })
    }
  }
  return { name: system.name, install: system.install, open }
}
