/**
 * Compares Ottla with load/floor.c under the requests of Kafka's producer test: one connection with five requests in
 * flight, each with a batch of 16 KB for every partition. What the floor pays for fsync, any durable broker pays.
 */
import { mkdirSync, rmSync } from 'node:fs'
import { numberOf } from '../child.ts'
import { GeneratorSession } from '../generator-session.ts'
import { bytesOf, prepareProduceBytes, prime, SMALL_BATCH } from '../loads/replay.ts'
import type { Round, Row } from '../row.ts'
import { type Field, ownBrokers } from '../systems/field.ts'
import { createTopic } from '../systems/topics.ts'

const BATCHES = 4200
const TOPIC = 'floor'

export function floorRows(field: Field): Row[] {
  return [1, 6].flatMap((partitions) => [true, false].map((isSynced) => rowOf(field, { partitions, isSynced })))
}

function rowOf(
  { bench, ottla, release }: Field,
  { partitions, isSynced }: { partitions: number; isSynced: boolean },
): Row {
  const durability = isSynced ? 'synced' : 'cached'
  const load = { ...SMALL_BATCH, partitions, connections: 1, requests: BATCHES / partitions }
  const roundOn = async (address: string, pids: readonly number[]): Promise<Round> => {
    const produce = prepareProduceBytes(bench, { address, topic: TOPIC }, load)
    await bench.program('replay')
    return async () => {
      await bench.sync()
      await using _pages = await bench.warmPages(bench.count(bytesOf(load)))
      return await bench.meter(pids, produce)
    }
  }
  const brokers = ownBrokers([ottla, release], async (system, stack) => {
    const broker = stack.use(await system.start())
    await prime(bench, broker, durability)
    await createTopic(broker, TOPIC, { partitions, durability })
    return await roundOn(broker.bootstrap, broker.pids)
  })
  const openFloor = async (stack: AsyncDisposableStack): Promise<Round> => {
    const directory = bench.newPath()
    mkdirSync(directory)
    stack.defer(() => rmSync(directory, { recursive: true }))
    const argv = ['-d', directory, ...(isSynced ? ['-j'] : [])]
    const floor = stack.use(await GeneratorSession.start(await bench.program('floor'), argv))
    return await roundOn(`127.0.0.1:${numberOf(floor.greeting, 'port')}`, [floor.pid])
  }
  return {
    name: `floor: ${partitions === 1 ? '1 partition' : `${partitions} partitions`}, ${durability}`,
    warmUp: 'flat',
    roundsMax: 3,
    contenders: [...brokers, { name: 'floor', open: openFloor }],
  }
}
