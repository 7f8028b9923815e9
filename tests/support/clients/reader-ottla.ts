/** Ottla's consumer or copier. tests/compat/events/reader.ts describes the arguments and the output. */
import { openClient } from '@ottla/client'
import { GroupConsumer } from '@ottla/client/consumer'
import { ProducerFencedError } from '@ottla/client/errors'
import { Producer } from '@ottla/client/producer'

const [bootstrap = '', source = '', group = '', metadataAgeMs, target = '', transactionalId] = process.argv.slice(2)
const client = await openClient({ bootstrap, ...(metadataAgeMs ? { metadataAgeMsMax: Number(metadataAgeMs) } : {}) })
const producer = transactionalId === undefined ? null : new Producer(client, { transactionalId })
const consumer = await GroupConsumer.join(client, { group, topics: [source], from: 'beginning', autoCommit: false })
for (;;) {
  try {
    await consumer.forEachBatch(async (batch, context) => {
      const keys = Array.from(batch.records(), ({ key }) => String(key))
      console.log('read', ...keys)
      if (producer === null) await context.commit()
      else
        await producer.transaction(async (transaction) => {
          for (const key of keys) void transaction.send(target, { key, value: key })
          await transaction.sendOffsets(context)
        })
      console.log('committed', ...keys)
    })
  } catch (error) {
    if (error instanceof ProducerFencedError) throw error
    console.log('failed', String(error))
  }
}
