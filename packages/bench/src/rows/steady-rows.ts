/**
 * The latency at steady rates with both products' defaults, to the acknowledgement and to a consumer. One producer
 * sends 1,000 records a second to six partitions, and their size sets the throughput. page/pictures.ts draws these
 * rows.
 */
import { globSync } from 'node:fs'
import { latenciesOf } from '../loads/paced.ts'
import { produceSteadily } from '../loads/steady.ts'
import type { Purpose, Row, Sample } from '../row.ts'
import type { Field } from '../systems/field.ts'
import type { Layout, SharedBroker } from '../systems/shared-brokers.ts'
import { temporaryTopic } from '../systems/topics.ts'

/** The rows of one layout. */
export interface Curve {
  readonly group: string
  readonly layout: Layout
  /** In MB/s. */
  readonly rates: readonly number[]
  /** The rate for which results.md shows all percentiles. */
  readonly mainRate: number
}

export const ONE_BROKER_CURVE: Curve = { group: 'steady', layout: 'one broker', rates: [10, 20, 40, 80], mainRate: 20 }
export const REPLICATED_CURVE: Curve = {
  group: 'replicated',
  layout: 'three brokers',
  rates: [10, 20, 40],
  mainRate: 10,
}
export const TLS_CURVE: Curve = { group: 'replicated-tls', layout: 'three brokers with TLS', rates: [10], mainRate: 10 }

const PARTITIONS = 6
const PER_SECOND = 1000
/** A checkpoint of Ottla's journal begins after 16 MiB, so a round spans at least ten. */
const ROUND_BYTES = 11 * 16 * 1024 * 1024
/** The 99.9th percentile needs several thousand records. */
const ROUND_SECONDS_MIN = 5
const WARM_UP_SECONDS = 2
const UNCOUNTED_SECONDS = 0.5
const PERCENTILES = ['p50 ms', 'p99 ms', 'p99.9 ms']
const JOURNAL_NUMBER = /\.ottla_journal_(\d+)_/

export function steadyRowName({ group }: Curve, rate: number): string {
  return `${group}: latency at ${rate} MB/s`
}

export function steadyRows({ bench, ottla, release, kafka, shared }: Field, curve: Curve): Row[] {
  const round = async (
    broker: SharedBroker,
    { rate, purpose }: { rate: number; purpose: Purpose },
  ): Promise<Sample> => {
    const [topic, valueBytes] = [bench.newName(), (rate * 1e6) / PER_SECOND]
    const fullSeconds = purpose === 'warm-up' ? WARM_UP_SECONDS : Math.max(ROUND_BYTES / 1e6 / rate, ROUND_SECONDS_MIN)
    const seconds = bench.count(fullSeconds * PER_SECOND) / PER_SECOND
    const bytes = (UNCOUNTED_SECONDS + seconds) * rate * 1e6
    const load = { ...broker.endpoint, topics: [topic], partitions: PARTITIONS, perSecond: PER_SECOND, valueBytes }
    await using _topic = await temporaryTopic(broker, topic, { partitions: PARTITIONS, durability: 'default' })
    await (purpose === 'warm-up' ? bench.sync() : bench.settle())
    const before = journalNumber(broker)
    const sample = await bench.meter(broker.pids, async () => {
      const result = await produceSteadily(bench, { ...load, seconds, uncountedSeconds: UNCOUNTED_SECONDS })
      return { bytes, seconds: UNCOUNTED_SECONDS + seconds, more: latenciesOf(result) }
    })
    return broker.system === kafka ? sample : { ...sample, checkpoints: journalNumber(broker) - before }
  }
  return curve.rates.map((rate) => ({
    name: steadyRowName(curve, rate),
    warmUp: 'compiled',
    isPoint: rate !== curve.mainRate,
    shown: rate === curve.mainRate ? [...PERCENTILES, 'consumer p50 ms'] : ['p99 ms'],
    contenders: shared.contenders(
      [ottla, release, kafka],
      (broker, purpose) => round(broker, { rate, purpose }),
      curve,
    ),
  }))
}

/** Each checkpoint begins a file with the next number. Of several brokers, the one with the most checkpoints counts. */
function journalNumber({ logDirectory }: SharedBroker): number {
  const files = globSync('{,*/}.ottla_journal_*', { cwd: logDirectory })
  return Math.max(0, ...files.map((path) => Number(JOURNAL_NUMBER.exec(path)?.[1] ?? 0)))
}
