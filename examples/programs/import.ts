/** Sends each line of a file: `node import.ts lines.txt`. Memory use is bounded, however large the file is. */
import { createReadStream } from 'node:fs'
import { createInterface } from 'node:readline'
import { Kafka } from 'ottla'

const kafka = new Kafka({ brokers: process.env['BROKERS'] ?? '127.0.0.1:9092' })
const producer = await kafka.producer({ compression: 'zstd', lingerMs: 20 })
let failed = 0
for await (const value of createInterface({ input: createReadStream(process.argv[2]!) })) {
  await producer.writable()
  producer.send('lines', { value }).catch(() => failed++)
}
await kafka.close() // delivers the buffered records
console.log('failed', failed)
process.exitCode = failed === 0 ? 0 : 1
