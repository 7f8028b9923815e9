/**
 * A continuous client (../hosts/steady-commands.ts) that runs in Ottla's image, so that it needs no route into the
 * cluster. It is passed to `node --eval`, and can therefore import only types from this repository.
 */
import { createRequire } from 'node:module'
import { setTimeout } from 'node:timers/promises'
// tidy-ignore layers: These are the types of the package that is installed in the image. Its entry point has types only after a build.
import type * as Ottla from '../../../packages/ottla/src/index.ts'
import type { SteadyReport } from '../hosts/steady-commands.ts'

const ROUND_MS = 50
const IN_FLIGHT_MAX = 3000

const { Kafka }: typeof Ottla = createRequire('/usr/local/lib/')('ottla')
const [brokers, topic, partitions] = process.argv.slice(1) as [string, string, string]
const { ca, ...sasl } = JSON.parse(process.env['CREDENTIALS']!)
const kafka = new Kafka({ brokers, ssl: { ca }, sasl })
const report = (line: SteadyReport) => console.log(JSON.stringify(line))
const failed = (error: unknown) => report({ failed: String(error) })

async function consume(): Promise<void> {
  const consumer = await kafka.consumer({ group: topic, topics: [topic], from: 'beginning' })
  await consumer.forEach(({ partition, offset, value }) => {
    report({ read: [partition, offset, Number(String(value))], atMs: Date.now() })
  })
}

consume().catch(failed)
const producer = await kafka.producer({ acks: 'all' })
const inFlight = new Set<Promise<void>>()
process.stdin.resume()
for (let number = 0; !process.stdin.readableEnded; number++) {
  for (let partition = 0; partition < Number(partitions); partition++) {
    const sending: Promise<void> = producer
      .send(topic, { partition, value: String(number) })
      .then(({ offset }) => report({ acked: [partition, offset, number], atMs: Date.now() }), failed)
      .finally(() => inFlight.delete(sending))
    inFlight.add(sending)
  }
  await (inFlight.size < IN_FLIGHT_MAX ? setTimeout(ROUND_MS) : Promise.all(inFlight))
}
await Promise.all(inFlight)
report({ finished: true })
