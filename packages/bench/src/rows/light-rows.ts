/**
 * The load that most clusters have: hundreds of records a second over many partitions, so that each record has its own
 * requests. Three brokers run it with their defaults.
 */
import { latenciesOf } from '../loads/paced.ts'
import { VALUE_BYTES } from '../loads/replay.ts'
import { produceSteadily } from '../loads/steady.ts'
import { CORES, type Purpose, type Row, type Sample, withCores } from '../row.ts'
import type { Field } from '../systems/field.ts'
import type { SharedBroker } from '../systems/shared-brokers.ts'
import { temporaryTopic } from '../systems/topics.ts'

const PARTITIONS = 100
/** The brokers and the clients leave half a core of two idle. */
const PER_SECOND = 300
/** A sample spans a checkpoint of Ottla's journal. The warm-up sends the same requests faster. */
const LOADS = {
  sample: { perSecond: PER_SECOND, records: 15 * PER_SECOND },
  'warm-up': { perSecond: 1000, records: 5000 },
}
const UNCOUNTED_SECONDS = 1
export const LIGHT_LOAD = `light: ${PER_SECOND} records/s on ${PARTITIONS} partitions`

export function lightRows({ bench, ottla, release, kafka, shared }: Field): Row[] {
  const round = async (broker: SharedBroker, purpose: Purpose): Promise<Sample> => {
    const { perSecond, records } = LOADS[purpose]
    const [topic, seconds] = [bench.newName(), bench.count(records) / perSecond]
    const load = { ...broker.endpoint, topics: [topic], partitions: PARTITIONS, perSecond, valueBytes: VALUE_BYTES }
    await using _topic = await temporaryTopic(broker, topic, { partitions: PARTITIONS, durability: 'default' })
    await bench.settle()
    const sample = await bench.meter(broker.pids, async () => {
      const result = await produceSteadily(bench, { ...load, seconds, uncountedSeconds: UNCOUNTED_SECONDS })
      const totalSeconds = UNCOUNTED_SECONDS + seconds
      return { bytes: totalSeconds * perSecond * VALUE_BYTES, seconds: totalSeconds, more: latenciesOf(result) }
    })
    return withCores(sample)
  }
  return [
    {
      name: LIGHT_LOAD,
      warmUp: 'flat',
      shown: ['consumer p50 ms', 'consumer p99 ms', 'CPU s/GB', CORES],
      contenders: shared.contenders([ottla, release, kafka], round, { layout: 'three brokers' }),
    },
  ]
}
