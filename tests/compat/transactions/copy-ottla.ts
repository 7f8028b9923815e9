/**
 * Copies one topic to another in transactions until it is killed. Arguments: bootstrap, source, target, and the name
 * used as group id and transactional id. Prints a line for each error, and exits if its producer fails fatally.
 */
import { endProcess } from '@ottla/base/process'
import { openClient } from '@ottla/client'
import { GroupConsumer } from '@ottla/client/consumer'
import { ProducerFencedError } from '@ottla/client/errors'
import { Producer } from '@ottla/client/producer'

const [bootstrap = '', source = '', target = '', name = ''] = process.argv.slice(2)
const BATCH_BYTES_MAX = 500
/** The delivery timeout, which is shorter than the outages that random-kills.ts injects. */
const DELIVERY_MS = 5_000

await using client = await openClient({ bootstrap, backoff: { firstMs: 20, maxMs: 200 } })
await using producer = new Producer(client, {
  transactionalId: name,
  transactionTimeoutMs: 20_000,
  deliveryTimeoutMs: DELIVERY_MS,
})
await using consumer = await GroupConsumer.join(client, {
  group: name,
  topics: [source],
  from: 'beginning',
  autoCommit: false,
  isolation: 'read_committed',
  groupInstanceId: name,
  protocol: 'classic',
  sessionTimeoutMs: 6_000,
  heartbeatIntervalMs: 500,
  partitionBytesMax: BATCH_BYTES_MAX,
  fetchWaitMs: 50,
})
process.stdout.write('ready\n')
let aborted: unknown = null
for (;;) {
  try {
    await consumer.forEachBatch(async (batch) => {
      try {
        await producer.transaction(async (tx) => {
          const records = Array.from(batch.records(), ({ partition, value }) => ({ partition, value }))
          void tx.sendBatch(target, records)
          await tx.sendOffsets(consumer, batch)
        })
      } catch (error) {
        aborted = error
        throw error
      }
    })
  } catch (error) {
    // An aborted transaction is recoverable, because the consumer re-reads the batch. Consumer errors are fatal.
    const canGoOn = error === aborted && !(error instanceof ProducerFencedError)
    process.stdout.write(`${canGoOn ? 'aborted' : 'ended'}: ${error}\n`)
    if (canGoOn) continue
    endProcess(1)
    break
  }
}
