/**
 * Compares Ottla's client with other JavaScript clients on one Ottla broker. Each round is a process that warms itself
 * up.
 */
import { type Argv, numberOf } from '../child.ts'
import { runRacer } from '../loads/race.ts'
import type { Contender, Row, Sample } from '../row.ts'
import type { Field } from '../systems/field.ts'
import { FOREIGN_RACERS, installAdapter, installRacer, type Racer } from '../systems/racers.ts'
import { temporaryTopic } from '../systems/topics.ts'

interface Workload {
  readonly act: 'singly' | 'in batches' | 'read'
  readonly bytes: number
  readonly codec: 'none' | 'lz4'
}

const RACERS: readonly Racer[] = ['ottla', 'ottla-kafkajs', ...FOREIGN_RACERS]
const PARTITIONS = 6
const PRODUCE_MS = 2000
const SMALL_BYTES = 100
const LARGE_BYTES = 1024
/** The number of messages to consume, by their size. */
const MESSAGES = new Map([
  [SMALL_BYTES, 1_000_000],
  [LARGE_BYTES, 200_000],
])
/**
 * The workloads of results.md. They leave out Confluent's client, whose installation may have to compile librdkafka.
 */
const ON_PAGE = ['writes singly, 100 B', 'writes in batches, 1 KB', 'reads record by record, 100 B']

export function raceRows(field: Field): Row[] {
  return (['singly', 'in batches', 'read'] as const).flatMap((act) =>
    [SMALL_BYTES, LARGE_BYTES].flatMap((bytes) =>
      (['none', 'lz4'] as const).map((codec) => rowOf(field, { act, bytes, codec })),
    ),
  )
}

function rowOf(field: Field, load: Workload): Row {
  const { act, bytes, codec } = load
  const size = bytes === LARGE_BYTES ? '1 KB' : `${bytes} B`
  const title = `${act === 'read' ? 'reads record by record' : `writes ${act}`}, ${size}${codec === 'none' ? '' : `, ${codec}`}`
  const isOnPage = ON_PAGE.includes(title)
  // kafka-ts cannot compress the records that it produces.
  const can = (racer: Racer): boolean => racer !== 'kafka-ts' || act === 'read' || codec === 'none'
  const racers = RACERS.filter((racer) => can(racer) && !(isOnPage && racer === 'confluent'))
  return {
    name: `race: ${title}`,
    warmUp: 'none',
    roundsMax: 3,
    contenders: racers.map((racer) => contenderOf(field, racer, load)),
    ...(isOnPage ? { shown: ['messages/s'] } : {}),
  }
}

function contenderOf({ bench, ottla }: Field, racer: Racer, { act, bytes, codec }: Workload): Contender {
  const install = async (): Promise<Argv> => {
    await ottla.install()
    if (racer === 'ottla') return []
    return [
      '--modules',
      await bench.once(racer, () => (racer === 'ottla-kafkajs' ? installAdapter() : installRacer(racer))),
    ]
  }
  const open: Contender['open'] = async () => {
    const client = ['--client', racer, ...(await install())]
    const broker = await bench.once('race broker', async () => bench.stack.use(await ottla.start()))
    return async (): Promise<Sample> => {
      const topic = bench.newName()
      await using _topic = await temporaryTopic(broker, topic, { partitions: PARTITIONS, durability: 'cached' })
      const amounts = { seconds: bench.count(PRODUCE_MS) / 1000, messages: bench.count(MESSAGES.get(bytes)!) }
      const options = { bootstrap: broker.bootstrap, topic, partitions: PARTITIONS, bytes, codec, ...amounts }
      // Ottla's client writes the records that every client reads.
      if (act === 'read') await runRacer(options, ['--fill'])
      const result = await runRacer(options, [...client, ...(act === 'read' ? [] : ['--produce', act])])
      const messages = numberOf(result, 'messages')
      return {
        'messages/s': messages / numberOf(result, 'seconds'),
        'CPU µs/message': (numberOf(result, 'cpuSeconds') / messages) * 1e6,
        'peak MB': numberOf(result, 'peakBytes') / 1e6,
      }
    }
  }
  return { name: racer, install, open }
}
