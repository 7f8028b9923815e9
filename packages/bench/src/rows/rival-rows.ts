/**
 * Ottla beside NATS JetStream and Redis Streams, each with its own Node client on one stream or partition. A rival runs
 * each round with each of its clients, and the fastest counts.
 */
import { listOffsets, openClient } from '@ottla/client'
import { REPOSITORY } from '../../../../tests/support/processes.ts'
import { type Argv, numberOf } from '../child.ts'
import { runRacer } from '../loads/race.ts'
import { type Contender, GENERATOR, OTTLA, type Row, type Sample } from '../row.ts'
import type { Field } from '../systems/field.ts'
import { natsStore } from '../systems/nats.ts'
import { redisStore } from '../systems/redis.ts'
import type { StoreOptions, StoreServers, StreamClient, StreamStore } from '../systems/stream-store.ts'
import { temporaryTopic } from '../systems/topics.ts'
import type { Workbench } from '../workbench.ts'

/** The titles of the loads of load/race-load.ts. */
const TITLES = { alone: '1 caller', singly: '100 callers', 'in batches': 'batches', read: 'reading' } as const

interface Workload extends StoreOptions {
  readonly act: keyof typeof TITLES
}

export const RECORDS_RATE = 'records/s'
const VALUE_BYTES = 1024
const ROUND_MS = 3000
/** Only Ottla's server is compiled while it runs. */
const OTTLA_WARM_UP_ROUND_MS = 8000
const READ_RECORDS = 300_000

export function rivalRowName({ replicas, durability, act }: Workload): string {
  return `rivals: ${replicas === 1 ? 'one server' : 'three replicas'}, ${durability}, ${TITLES[act]}`
}

export function rivalRows(field: Field): Row[] {
  const { bench } = field
  const replicating = [ottlaStore(field), natsStore(bench)]
  const stores = { 1: [...replicating, redisStore(bench)], 3: replicating }
  const writes = ([1, 3] as const).flatMap((replicas) =>
    (['synced', 'cached'] as const).flatMap((durability) =>
      (['alone', 'singly', 'in batches'] as const).map((act): Workload => ({ replicas, durability, act })),
    ),
  )
  return [...writes, { replicas: 1, durability: 'cached', act: 'read' } as const].map((workload) => ({
    name: rivalRowName(workload),
    warmUp: 'flat',
    shown: [RECORDS_RATE],
    contenders: stores[workload.replicas].map((store) => contenderOf(bench, store, workload)),
  }))
}

function ottlaStore({ ottla }: Field): StreamStore {
  const start: StreamStore['start'] = async (stack, { replicas, durability }) => {
    const broker = stack.use(await ottla.start({ brokers: replicas }))
    const create = async (topic: string) => {
      const created = await temporaryTopic(broker, topic, { partitions: 1, durability })
      const count = async (): Promise<number> => {
        await using client = await openClient({ bootstrap: broker.bootstrap })
        return (await listOffsets(client, [{ topic, partition: 0, at: 'end' }]))[0]!.offset
      }
      return { ...created, address: broker.bootstrap, count }
    }
    return { pids: broker.pids, create }
  }
  return { name: OTTLA, clients: ['ottla'], install: () => ottla.install().then(() => REPOSITORY), start }
}

function contenderOf(bench: Workbench, store: StreamStore, workload: Workload): Contender {
  const { act } = workload
  const clients = [...store.clients, ...(act === 'in batches' ? (store.batchClients ?? []) : [])]
  const open: Contender['open'] = async (stack) => {
    const modules = await store.install()
    const servers = await store.start(stack, workload)
    return async (purpose) => {
      const durationMs = purpose === 'warm-up' && store.name === OTTLA ? OTTLA_WARM_UP_ROUND_MS : ROUND_MS
      const samples: Sample[] = []
      for (const client of clients) samples.push(await measure(bench, servers, { client, modules, act, durationMs }))
      const rates = samples.map((sample) => sample[RECORDS_RATE]!)
      const byClient = clients.length === 1 ? [] : clients.map((client, at) => [`${client} ${RECORDS_RATE}`, rates[at]])
      return { ...samples[rates.indexOf(Math.max(...rates))], ...Object.fromEntries(byClient) }
    }
  }
  return { name: store.name, install: store.install, open }
}

async function measure(
  bench: Workbench,
  servers: StoreServers,
  {
    client,
    modules,
    act,
    durationMs,
  }: Pick<Workload, 'act'> & { client: StreamClient; modules: string; durationMs: number },
): Promise<Sample> {
  const topic = bench.newName()
  await using stream = await servers.create(topic)
  const amounts = { seconds: bench.count(durationMs) / 1000, messages: bench.count(READ_RECORDS) }
  const run = (more: Argv) =>
    runRacer({ client, modules, bootstrap: stream.address, topic, partitions: 1, bytes: VALUE_BYTES, ...amounts }, more)
  if (act === 'read') await run(['--fill'])
  await bench.sync()
  const metered = await bench.meter(servers.pids, async () => {
    const result = await run(act === 'read' ? [] : ['--produce', act])
    const more = {
      rate: numberOf(result, 'messages') / numberOf(result, 'seconds'),
      all: numberOf(result, 'allMessages'),
    }
    // The server's CPU time includes the client's warm-up, and the rate does not.
    return { operations: more.all, more }
  })
  const stored = await stream.count()
  if (stored !== metered['all'])
    throw new Error(`${client} counted ${metered['all']} records, but ${stored} are stored`)
  return {
    [RECORDS_RATE]: metered['rate']!,
    'CPU µs/record': metered['CPU ms/operation']! * 1000,
    [GENERATOR]: metered[GENERATOR]!,
  }
}
