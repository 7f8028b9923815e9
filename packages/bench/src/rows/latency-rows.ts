/**
 * The latency of single records at a low rate: beside a reader of the backlog, and alone. It lasts from the time at
 * which a record was due until its acknowledgement, so a stall counts for every record that it delays.
 */
import { producePaced, secondsOf } from '../loads/paced.ts'
import { cacheBacklog, readBacklog } from '../loads/replay.ts'
import type { Purpose, Row, Sample } from '../row.ts'
import type { Field } from '../systems/field.ts'
import { takeLongestTurnMs } from '../systems/ottla.ts'
import type { LiveBroker } from '../systems/system.ts'
import { type TopicOptions, temporaryTopic } from '../systems/topics.ts'
import type { Work } from '../workbench.ts'

interface Workload extends TopicOptions {
  readonly shown: readonly string[]
  /** Runs before the measurement. */
  readonly prepare?: (broker: LiveBroker) => Promise<void>
  readonly load: (broker: LiveBroker, topic: string) => Promise<Work>
}

const LONGEST_TURN = 'longest turn ms'
const LOW_RATE = { perSecond: 1000, records: 4000 }

export function latencyRows(field: Field): Row[] {
  const { bench } = field
  return [
    rowOf(field, 'latency: 1,000 records/s beside a backlog read, cached', {
      partitions: 1,
      durability: 'cached',
      shown: ['p99 ms', LONGEST_TURN, 'MB/s', 'CPU s/GB'],
      prepare: cacheBacklog,
      load: async (broker, topic) => {
        const paced = { ...LOW_RATE, bootstrap: broker.bootstrap, topic }
        const reading = readBacklog(bench, broker, {
          readers: 1,
          records: 1e12,
          options: ['-T', secondsOf(bench, paced)],
        })
        const [read, { more }] = await Promise.all([reading, producePaced(bench, paced)])
        return { ...read, more }
      },
    }),
    rowOf(field, 'latency: 1,000 records/s, both defaults', {
      partitions: 1,
      durability: 'default',
      shown: ['p50 ms', 'p99 ms', 'CPU µs/request'],
      load: ({ bootstrap }, topic) => producePaced(bench, { ...LOW_RATE, bootstrap, topic }),
    }),
  ]
}

function rowOf({ bench, ottla, release, kafka, shared }: Field, name: string, workload: Workload): Row {
  const round = async (broker: LiveBroker, purpose: Purpose): Promise<Sample> => {
    const [topic, { httpUrl }] = [bench.newName(), broker]
    await using _topic = await temporaryTopic(broker, topic, workload)
    // The compiler's CPU time must not count as the generator's.
    await bench.program('latency')
    await (purpose === 'warm-up' ? bench.sync() : bench.settle())
    await workload.prepare?.(broker)
    if (httpUrl !== null) await takeLongestTurnMs(httpUrl)
    const sample = await bench.meter(broker.pids, () => workload.load(broker, topic))
    return httpUrl === null ? sample : { ...sample, [LONGEST_TURN]: await takeLongestTurnMs(httpUrl) }
  }
  return {
    name,
    warmUp: 'compiled',
    shown: workload.shown,
    contenders: shared.contenders([ottla, release, kafka], round),
  }
}
