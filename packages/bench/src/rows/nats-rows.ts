/**
 * Compares Ottla with NATS JetStream. Each has one stream, or one partition, and its own client in Go (../../peers). A round that writes
 * lasts for a second, because no count suits rates that are so far apart.
 */
import { numberOf, runGenerator } from '../child.ts'
import { prime, VALUE_BYTES } from '../loads/replay.ts'
import type { Round, Row } from '../row.ts'
import { type Field, ownBrokers } from '../systems/field.ts'
import { buildGoClients, installNats, NATS, startNats } from '../systems/nats.ts'
import { createTopic } from '../systems/topics.ts'
import { RUN_MS_MAX, type Work } from '../workbench.ts'

interface Workload {
  readonly act: 'write' | 'read' | 'latency'
  readonly durability: 'synced' | 'cached'
  readonly shown: readonly string[]
}

const STREAM = 'stream'
const SECONDS = 1
/** About the most that a round writes. */
const WRITTEN_BYTES = 400e6
const THROUGHPUT = ['MB/s', 'CPU s/GB']

export function natsRows(field: Field): Row[] {
  return [
    rowOf(field, 'writes, synced', { act: 'write', durability: 'synced', shown: THROUGHPUT }),
    rowOf(field, 'writes, cached', { act: 'write', durability: 'cached', shown: THROUGHPUT }),
    rowOf(field, 'reads', { act: 'read', durability: 'cached', shown: THROUGHPUT }),
    rowOf(field, '1,000 records/s, synced', { act: 'latency', durability: 'synced', shown: ['p50 ms', 'p99 ms'] }),
  ]
}

function rowOf({ bench, ottla, release }: Field, title: string, { act, durability, shown }: Workload): Row {
  const roundOn = async (client: string, { address, pid }: { address: string; pid: number }): Promise<Round> => {
    const program = await buildGoClients(bench)
    const run = (verb: string, size: number) =>
      runGenerator(program, [client, address, verb, STREAM, size, SECONDS], { timeoutMs: RUN_MS_MAX })
    const size = act === 'read' ? numberOf(await run('write', VALUE_BYTES), 'records') : VALUE_BYTES
    const load = async (): Promise<Work> => {
      const result = await run(act, size)
      const records = numberOf(result, 'records')
      if (act !== 'latency') return { bytes: records * VALUE_BYTES, seconds: numberOf(result, 'seconds') }
      return { requests: records, more: { 'p50 ms': numberOf(result, 'p50Ms'), 'p99 ms': numberOf(result, 'p99Ms') } }
    }
    return async () => {
      await bench.sync()
      await using _pages = act === 'write' ? await bench.warmPages(WRITTEN_BYTES) : null
      return await bench.meter([pid], load)
    }
  }
  const brokers = ownBrokers([ottla, release], async (system, stack) => {
    const broker = stack.use(await system.start())
    await prime(bench, broker, durability)
    await createTopic(broker, STREAM, { partitions: 1, durability })
    return await roundOn('ottla', { address: broker.bootstrap, pid: broker.pids[0]! })
  })
  const nats = {
    name: NATS,
    install: () => Promise.all([installNats(bench), buildGoClients(bench)]),
    open: async (stack: AsyncDisposableStack) =>
      await roundOn('nats', await startNats(bench, { isSynced: durability === 'synced', stack })),
  }
  return { name: `nats: ${title}`, warmUp: 'flat', roundsMax: 3, shown, contenders: [...brokers, nats] }
}
