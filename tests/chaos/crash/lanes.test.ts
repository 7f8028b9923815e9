import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { Broker } from '@ottla/broker'
import type { BrokerConnection } from '@ottla/client/connection'
import { batchOf, connect, createTopic, produce } from '../../support/requests.ts'
import { Lane, recordText } from './lanes.ts'

let broker: Broker
let connection: BrokerConnection

before(async () => {
  broker = await Broker.start({ storage: 'memory', port: 0 })
  connection = await connect({ host: '127.0.0.1', port: broker.port })
})

after(async () => {
  await connection[Symbol.asyncDispose]()
  await broker[Symbol.asyncDispose]()
})

async function laneHolding(topic: string, numbers: readonly number[]): Promise<Lane> {
  await createTopic(connection, { name: topic })
  await produce(connection, { topic }, batchOf(numbers.map((number) => recordText(number, 10))))
  return new Lane(topic, 0)
}

test('full and incremental checks pass if the partition contains each record exactly once', async () => {
  const lane = await laneHolding('whole', [0, 1, 2])
  lane.acknowledge({ first: 0, count: 3, offset: 0 })
  await lane.check(connection)
  await produce(connection, { topic: 'whole' }, batchOf([recordText(3, 0)]))
  await lane.check(connection)
  await lane.checkAll(connection)
})

test('detects a missing acknowledged record', async () => {
  const lane = await laneHolding('short', [0, 1])
  lane.acknowledge({ first: 0, count: 3, offset: 0 })
  await assert.rejects(lane.check(connection), /3 records were acknowledged, but the log has 2/)
})

test('detects a duplicate record, an offset gap and a record at the wrong offset', async () => {
  for (const [topic, numbers] of [
    ['twice', [0, 1, 1]],
    ['hole', [0, 2]],
    ['swapped', [1, 0]],
  ] as const) {
    const lane = await laneHolding(topic, numbers)
    await assert.rejects(lane.check(connection), /the record at/)
  }
})

test('detects an acknowledgement with a wrong offset', () => {
  const lane = new Lane('somewhere', 0)
  assert.throws(() => lane.acknowledge({ first: 5, count: 1, offset: 4 }), /record 5 is acknowledged at its own offset/)
})
