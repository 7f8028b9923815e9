/**
 * Runs any number of kafkajs group members in one process. Argument: bootstrap. tests/compat/groups/member-process.ts
 * describes the commands and the output. kafkajs must leave the group to change its subscription.
 */
import kafkajs, { type Consumer } from 'kafkajs'
import { type Command, commandsOfInput, printReport } from './member-commands.ts'

const { Kafka, logLevel } = kafkajs
const [bootstrap = ''] = process.argv.slice(2)
const members = new Map<string, Consumer>()

for await (const command of commandsOfInput()) {
  if (command.do === 'join') void join(command)
  else if (command.do === 'leave') void leave(command.member)
  else void subscribe(command)
}

async function join(command: Extract<Command, { do: 'join' }>): Promise<void> {
  const { member, group, topics } = command
  const retry = { initialRetryTime: 50, maxRetryTime: 500, retries: 100 }
  const kafka = new Kafka({ clientId: member, brokers: bootstrap.split(','), logLevel: logLevel.NOTHING, retry })
  const consumer = kafka.consumer({
    groupId: group,
    sessionTimeout: command.sessionTimeoutMs,
    heartbeatInterval: command.heartbeatMs,
    metadataMaxAge: command.metadataAgeMs,
    maxWaitTimeInMs: 100,
    retry,
  })
  members.set(member, consumer)
  consumer.on(consumer.events.CRASH, ({ payload: { error, restart } }) => {
    if (restart) return
    printReport({ member, failed: error.stack ?? error.message })
    // kafkajs stops permanently if its connection breaks during FindCoordinator (kafkajs issue 1630), so an application
    // must restart it.
    if (error.name === 'KafkaJSGroupCoordinatorNotFound') void consume(consumer, member)
  })
  await consumer.connect()
  await run(consumer, { member, topics })
}

async function run(consumer: Consumer, { member, topics }: { member: string; topics: readonly string[] }) {
  await consumer.subscribe({ topics: [...topics], fromBeginning: true })
  await consume(consumer, member)
}

async function consume(consumer: Consumer, member: string): Promise<void> {
  await consumer.run({
    eachMessage: async ({ topic, partition, message }) =>
      printReport({ member, record: [topic, partition, Number(message.offset), String(message.value)] }),
  })
}

async function leave(member: string): Promise<void> {
  await members.get(member)!.disconnect()
  printReport({ member, left: true })
}

async function subscribe({ member, topics }: { member: string; topics: readonly string[] }): Promise<void> {
  const consumer = members.get(member)!
  await consumer.stop()
  await run(consumer, { member, topics })
}
