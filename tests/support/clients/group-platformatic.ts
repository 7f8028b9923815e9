/**
 * Runs any number of @platformatic/kafka group members in one process. Arguments: bootstrap, and protocol (classic, or
 * consumer for KIP-848). tests/compat/groups/member-process.ts describes commands and output.
 */
import { Consumer, cooperativeStickyAssigner, roundRobinAssigner } from '@platformatic/kafka'
import { type Command, commandsOfInput, type JoinCommand, printReport } from './member-commands.ts'

const [bootstrap = '', protocol = ''] = process.argv.slice(2)
const ASSIGNERS = { roundrobin: roundRobinAssigner, 'cooperative-sticky': cooperativeStickyAssigner } as const

/**
 * Version 2.12 has a bug: if a stream is waiting for metadata when its member is assigned a partition, the stream reads
 * that partition from the beginning and ignores the committed offset. As a workaround, the client fetches metadata only
 * once.
 */
const FIXED_METADATA_MS = 300_000

interface Stream {
  readonly topics: readonly string[]
  readonly messages: { close(): Promise<void> }
}

interface Member {
  readonly consumer: Consumer
  streams: Stream[]
}

const members = new Map<string, Member>()

for await (const command of commandsOfInput()) {
  obey(command).catch((error: unknown) => printReport({ member: command.member, failed: String(error) }))
}

async function obey(command: Command): Promise<void> {
  if (command.do === 'join') return await join(command)
  const member = members.get(command.member)!
  if (command.do === 'leave') return await leave(command.member, member)
  await subscribe(member, command)
}

/** Closes a stream once none of its topics is subscribed anymore. Until then, the stream keeps all of its topics. */
async function subscribe(member: Member, { member: name, topics }: { member: string; topics: readonly string[] }) {
  const held = member.streams.flatMap((stream) => stream.topics)
  const added = topics.filter((topic) => !held.includes(topic))
  if (added.length > 0) await consume(name, member, added)
  const dropped = member.streams.filter((stream) => !stream.topics.some((topic) => topics.includes(topic)))
  member.streams = member.streams.filter((stream) => !dropped.includes(stream))
  for (const { messages } of dropped) await messages.close()
}

async function join(command: JoinCommand): Promise<void> {
  const base = {
    clientId: command.member,
    bootstrapBrokers: [bootstrap],
    groupId: command.group,
    autocommit: 50,
    maxWaitTime: 100,
    metadataMaxAge: FIXED_METADATA_MS,
    retries: 100,
    retryDelay: 100,
  }
  const member: Member = {
    consumer: new Consumer({ ...base, ...groupOptions(command) }),
    streams: [],
  }
  members.set(command.member, member)
  await consume(command.member, member, command.topics)
}

function groupOptions({ assignor, sessionTimeoutMs, heartbeatMs }: JoinCommand) {
  if (protocol === 'consumer') return { groupProtocol: 'consumer' as const, groupRemoteAssignor: assignor }
  return {
    sessionTimeout: sessionTimeoutMs,
    heartbeatInterval: heartbeatMs,
    protocols: [{ name: assignor, version: 1 }],
    partitionAssigner: ASSIGNERS[assignor as keyof typeof ASSIGNERS],
  }
}

async function consume(name: string, { consumer, streams }: Member, topics: readonly string[]): Promise<void> {
  const stream = await consumer.consume({ topics: [...topics], mode: 'committed', fallbackMode: 'earliest' })
  streams.push({ topics, messages: stream })
  stream.on('error', (error) => printReport({ member: name, failed: String(error) }))
  stream.on('data', ({ topic, partition, offset, value }) =>
    printReport({ member: name, record: [topic, partition, Number(offset), String(value)] }),
  )
}

/**
 * `close` unsubscribes from a stream's topics before it waits for the stream's last commit. A heartbeat during that
 * wait would have no topics, and cause a rebalance of its own. An extra reference keeps the subscription until the
 * member has left.
 */
async function leave(name: string, { consumer }: Member): Promise<void> {
  consumer.topics.trackAll(...consumer.topics.current)
  await consumer.close(true)
  printReport({ member: name, left: true })
}
