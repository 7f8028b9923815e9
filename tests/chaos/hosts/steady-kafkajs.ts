/**
 * Produces to all partitions of a topic with kafkajs, with idempotence enabled and default settings otherwise. kafkajs
 * cannot consume assigned partitions without a group, and with idempotence has only one request in flight per broker.
 * See steady-commands.ts.
 */
import { systemClock } from '@ottla/base/time'
import kafkajs from 'kafkajs'
import { endOfInput, nextRound, printAcked, printReport, ROUND_MS, steadyArguments } from './steady-commands.ts'

const RECORDS_MAX = 100

const { Kafka, logLevel, Partitioners } = kafkajs
const { bootstrap, topic, partitions } = steadyArguments()
const over = endOfInput()
const kafka = new Kafka({ clientId: 'steady', brokers: bootstrap.split(','), logLevel: logLevel.NOTHING })
const producer = kafka.producer({
  idempotent: true,
  maxInFlightRequests: 1,
  allowAutoTopicCreation: false,
  createPartitioner: Partitioners.DefaultPartitioner,
})
await producer.connect()
await Promise.all(partitions.map(produce))
printReport({ finished: true })

/** Sends one record for each round that has elapsed. */
async function produce(partition: number): Promise<void> {
  for (let next = 0, rounds = 1; !over.aborted;) {
    const startMs = systemClock.monotonicMs()
    const messages = Array.from({ length: rounds }, (_, i) => ({ partition, value: `${next + i}` }))
    try {
      const [response] = await producer.send({ topic, acks: -1, messages })
      for (const [i] of messages.entries()) printAcked(partition, Number(response!.baseOffset) + i, next + i)
    } catch (error) {
      printReport({ failed: String(error) })
    }
    next += messages.length
    rounds = Math.min(RECORDS_MAX, Math.max(1, Math.floor((systemClock.monotonicMs() - startMs) / ROUND_MS)))
    await nextRound(startMs)
  }
}
