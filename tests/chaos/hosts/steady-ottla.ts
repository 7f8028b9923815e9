/**
 * Produces to and consumes all partitions of a topic with Ottla's client and default settings. See steady-commands.ts.
 */
import { systemClock } from '@ottla/base/time'
import { openClient } from '@ottla/client'
import { AssignedConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { endOfInput, nextRound, printAcked, printReport, steadyArguments, UNDER_WAY_MAX } from './steady-commands.ts'

const { bootstrap, topic, partitions, credentials } = steadyArguments()
const over = endOfInput()
const secured = ({ ca, ...sasl }: NonNullable<typeof credentials>) => ({
  ssl: { ca },
  ...('mechanism' in sasl && { sasl }),
})
const client = await openClient({ bootstrap, ...(credentials && secured(credentials)) })
const failed = (error: unknown): void => printReport({ failed: String(error) })
read().catch(failed)
await produce()
printReport({ finished: true })

async function produce(): Promise<void> {
  const producer = new Producer(client, { acks: 'all' })
  const next = partitions.map(() => 0)
  const underWay = partitions.map(() => 0)
  const send = async (partition: number): Promise<void> => {
    const number = next[partition]!++
    underWay[partition]!++
    try {
      const { offset } = await producer.send(topic, { partition, value: `${number}` })
      printAcked(partition, offset, number)
    } catch (error) {
      failed(error)
    } finally {
      underWay[partition]!--
    }
  }
  const sent = new Set<Promise<void>>()
  while (!over.aborted) {
    const startMs = systemClock.monotonicMs()
    for (const partition of partitions) {
      if (underWay[partition]! >= UNDER_WAY_MAX) continue
      const sending = send(partition).finally(() => sent.delete(sending))
      sent.add(sending)
    }
    await nextRound(startMs)
  }
  await Promise.all(sent)
}

async function read(): Promise<void> {
  const assignments = partitions.map((partition) => ({ topic, partition, from: 'beginning' }) as const)
  await using consumer = await AssignedConsumer.open(client, { assignments })
  for await (const batch of consumer.batches()) {
    for (const { partition, offset, value } of batch.records())
      printReport({ read: [partition, offset, Number(String(value))], atMs: systemClock.wallMs() })
  }
}
