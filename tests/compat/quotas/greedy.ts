/**
 * Produces 50 MB per second with Ottla's client, or as much as the broker accepts, until it is killed. Arguments:
 * BOOTSTRAP TOPIC.
 */
import { systemClock, systemTimers } from '@ottla/base/time'
import { openClient } from '@ottla/client'
import { Producer } from '@ottla/client/producer'
import { GREEDY_PER_SECOND, GREEDY_RECORD_BYTES } from './load.ts'

const [bootstrap, topic] = process.argv.slice(2) as [string, string]
const client = await openClient({ bootstrap, clientId: 'greedy' })
const producer = new Producer(client)
const value = Buffer.alloc(GREEDY_RECORD_BYTES, 'g')
const startMs = systemClock.monotonicMs()
let sent = 0
while (true) {
  const due = ((systemClock.monotonicMs() - startMs) / 1000) * GREEDY_PER_SECOND
  const count = Math.min(100, Math.floor(due) - sent)
  if (count > 0) {
    // Waits while the buffer is full.
    const sending = producer.sendBatch(
      topic,
      Array.from({ length: count }, () => ({ partition: 0, value })),
    )
    sending.catch((error) => {
      process.stderr.write(`${error}\n`)
      process.exit(1)
    })
    sent += count
  }
  if (producer.bufferedBytes > 16_000_000 || count === 0) await systemTimers.sleep(5)
  while (producer.bufferedBytes > 16_000_000) await systemTimers.sleep(5)
}
