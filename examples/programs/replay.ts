/** Resets an empty group to a timestamp, so that it rereads a topic: `node replay.ts orders billing 2026-05-01`. */
import { Kafka } from 'ottla'

const [topic = 'orders', group = 'billing', since = '1970-01-01'] = process.argv.slice(2)
const kafka = new Kafka({ brokers: process.env['BROKERS'] ?? '127.0.0.1:9092' })
const admin = await kafka.admin()
const outcomes = await admin.resetGroupOffsets(group, { topics: [topic], to: { timestampMs: Date.parse(since) } })
for (const { partition, offset } of outcomes) console.log(`${topic}-${partition}`, offset)
await kafka.close()
