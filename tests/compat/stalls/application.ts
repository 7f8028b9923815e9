/**
 * An application that stalls in one of the ways of ways.ts, with the default timeouts of its library. Arguments: the
 * library, the index of the way, the bootstrap address, and the name of the group and the input topic. It reports to
 * run.ts, which ends it.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { report, type Step, WAYS } from './ways.ts'

const [library, wayIndex, bootstrap = '', name = ''] = process.argv.slice(2)
const { partitions = 1, whileConnecting, inHandler } = WAYS[Number(wayIndex)]!
const results = `${name}-results`
let callCount = 0

const warn = (message: string): void => report(`warning ${message.split('\n')[0]}`)

async function handle(
  value: unknown,
  { send, heartbeat }: Pick<Step, 'heartbeat'> & { send: (value: string) => Promise<unknown> },
): Promise<void> {
  report(`handled ${value}`)
  send(`${value}`).then(
    () => report('sent'),
    (error: Error) => report(`rejected ${error.message}`),
  )
  await inHandler?.({ index: callCount++, heartbeat })
}

async function runClient(): Promise<void> {
  const { Kafka } = await import('@ottla/client/kafka')
  const kafka = new Kafka({ brokers: bootstrap, onEvent: ({ level, message }) => level !== 'info' && warn(message) })
  report('started')
  const [producer] = await Promise.all([kafka.producer(), whileConnecting?.()])
  const send = (value: string) => producer.send(results, { value })
  await send('first')
  const consumer = await kafka.consumer({ group: name, topics: [name], from: 'beginning' })
  // The client has no heartbeat function: any real wait lets its heartbeats run.
  await consumer.forEach(
    async ({ value }) => {
      await handle(value, { send, heartbeat: () => sleep(10) })
    },
    {
      concurrency: partitions,
    },
  )
}

async function runKafkajs(): Promise<void> {
  // tidy-ignore layers: The adapter is not a workspace, so it has no entry point in a clone.
  const loadAdapter = () => import('../../../packages/kafkajs/src/adapter/index.ts')
  const loaded = library === 'kafkajs' ? (await import('kafkajs')).default : await loadAdapter()
  const { Kafka, Partitioners, logLevel } = loaded as typeof import('kafkajs')
  const kafka = new Kafka({
    brokers: [bootstrap],
    // The default of 1 s is too short for a machine that starts thirty processes.
    connectionTimeout: 10_000,
    logLevel: logLevel.WARN,
    logCreator: () => (entry) => warn(entry.log.message),
  })
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
  report('started')
  await Promise.all([producer.connect(), whileConnecting?.()])
  const send = (value: string) => producer.send({ topic: results, messages: [{ value }] })
  await send('first')
  const consumer = kafka.consumer({ groupId: name })
  await consumer.connect()
  await consumer.subscribe({ topic: name, fromBeginning: true })
  await consumer.run({
    partitionsConsumedConcurrently: partitions,
    eachMessage: ({ message, heartbeat }) => handle(message.value, { send, heartbeat }),
  })
}

process.on('warning', ({ name, message }) => name === 'OttlaWarning' && warn(message))
await (library === 'client' ? runClient() : runKafkajs())
