/**
 * The cost of a request that writes to many partitions, beside the last release. One request is in flight, so each is
 * one round of writes, fsyncs and fetches.
 */
import { type Produce, prepareProduce } from '../loads/replay.ts'
import type { Row } from '../row.ts'
import { type Field, ownBrokers } from '../systems/field.ts'
import { createTopic } from '../systems/topics.ts'
import { byRole } from './sizing-rows.ts'

const RECORD_TO_EACH = { partitions: 1000, records: 1, valueBytes: 100, connections: 1, depth: 1 }

export function partitionRows(field: Field): Row[] {
  return [
    rowOf(field, 'one replica', { replicas: [1], load: { ...RECORD_TO_EACH, requests: 60 } }),
    rowOf(field, 'three replicas', { replicas: [1, 2, 3], load: { ...RECORD_TO_EACH, requests: 15 } }),
  ]
}

/** The first broker leads every partition. The rounds share one topic, because creating it costs more than a round. */
function rowOf(
  { bench, ottla, release }: Field,
  title: string,
  { replicas, load }: { readonly replicas: readonly number[]; readonly load: Produce },
): Row {
  const contenders = ownBrokers([ottla, release], async (system, stack) => {
    const cluster = stack.use(await system.start({ brokers: replicas.length }))
    const target = { address: cluster.bootstrap.split(',')[0]!, topic: bench.newName() }
    // Otherwise a slow follower could drop out of the ISR, and out of the measurement.
    const settings = { 'min.insync.replicas': `${replicas.length}` }
    await createTopic(cluster, target.topic, { partitions: load.partitions, durability: 'synced', replicas, settings })
    const produce = prepareProduce(bench, target, load)
    // The first records of a log are fsynced with its new files, and not in the journal.
    await produce()
    return async () => {
      await bench.sync()
      return await bench.meter(cluster.pids, () => byRole(cluster, { load, unit: 'µs/request' }, produce))
    }
  })
  return { name: `partitions: a record to each of 1,000, ${title}`, warmUp: 'flat', contenders }
}
