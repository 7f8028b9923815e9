/**
 * Programs whose results, errors and events must be the same on kafkajs and on the adapter. Each returns what it has
 * observed.
 */
import { gunzipSync, gzipSync } from 'node:zlib'
import type * as Api from '../../../types/index.js'
import { brokerThatCreatesNothing } from './slow-broker.ts'
import { failure, QUICK_RETRY, range, recorded, type Stage, shapeOf } from './stage.ts'
import { BROKER_HOST } from './world.ts'

type Scenario = (stage: Stage) => Promise<unknown>

interface Codec {
  compress(records: { buffer: Buffer }): Promise<Buffer>
  decompress(bytes: Buffer): Promise<Buffer>
}

/** A transaction's first requests are retried until its coordinator is ready. */
const PATIENT_RETRY = { retries: 20, initialRetryTime: 10, maxRetryTime: 100 }

/** Replaces the codec for gzip until the result is disposed. */
function registered({ library: { CompressionCodecs: codecs } }: Stage, codec: Codec): Disposable {
  const builtIn = codecs[1]
  codecs[1] = () => codec
  return { [Symbol.dispose]: () => void Object.assign(codecs, { 1: builtIn }) }
}

const keysOf = (payload: unknown): string[] => Object.keys(payload as object).sort()

async function readAll(
  stage: Stage,
  { consumer, count }: { consumer?: Api.Consumer; count: number },
): Promise<Api.EachMessagePayload[]> {
  const seen: Api.EachMessagePayload[] = []
  consumer ??= await stage.subscribed()
  await consumer.run({ eachMessage: async (payload) => void seen.push(payload) })
  await stage.until(() => seen.length >= count)
  await consumer.stop()
  return seen
}

export const SCENARIOS: Readonly<Record<string, Scenario>> = {
  async 'exports, constants and members'({ library, kafka }) {
    const all = Object.entries(library).filter(([name]) => name !== 'default')
    const classes = all
      .filter(([name]) => name.startsWith('KafkaJS'))
      .map(([name, kind]) => [name, Object.getPrototypeOf(kind).name])
    const constants = all.filter(([name]) => /Types$|Source$|Level$/.test(name))
    const parts = [
      kafka.producer({ createPartitioner: library.Partitioners.LegacyPartitioner }),
      kafka.consumer({ groupId: 'g' }),
      kafka.admin(),
    ]
    const members = parts.map((part) => [keysOf(part), part.events])
    return [keysOf(library), Object.fromEntries(classes), Object.fromEntries(constants), members]
  },

  async 'keys keep their partitions'({ library }) {
    const partitionMetadata = range(12).map((partitionId) => ({
      partitionId,
      leader: partitionId % 3 ? 0 : -1,
    })) as never
    const keys = [
      ...range(200).map((index) => `customer ${'é'.repeat(index % 7)}${index}`),
      '',
      42,
      Buffer.from([255, 0, 128]),
    ]
    return Object.entries(library.Partitioners)
      .sort()
      .map(([, create]) => {
        const choose = create()
        const partitionOf = (key: unknown) =>
          choose({ topic: 't', partitionMetadata, message: { key: key as string, value: null } })
        return [
          keys.map(partitionOf),
          range(16)
            .map(() => partitionOf(null))
            .sort(),
        ]
      })
  },

  async 'the format of subscriptions and assignments'({ library }) {
    const { MemberMetadata, MemberAssignment } = library.AssignerProtocol
    const metadata = MemberMetadata.encode({ version: 1, topics: ['a', 'b'], userData: Buffer.from('x') })
    const assignment = MemberAssignment.encode({ version: 7, assignment: { a: [2, 0] } } as never)
    return [
      metadata,
      assignment,
      MemberMetadata.decode(metadata),
      MemberAssignment.decode(assignment),
      MemberAssignment.decode(Buffer.alloc(0)),
    ]
  },

  async 'log levels and namespaces'({ library, config }) {
    const entries: unknown[] = []
    const logCreator =
      (level: number) =>
      ({ log: { timestamp, ...log }, ...entry }: Api.LogEntry) =>
        entries.push([level, entry, log, timestamp.length])
    const logger = new library.Kafka({ ...config, logLevel: 2, logCreator }).logger()
    const named = logger.namespace('Shop')
    named.info('hidden')
    named.warn('shown', { order: 7 })
    logger.namespace('Own', 5).debug('shown')
    logger.setLogLevel(4)
    named.info('shown now')
    return entries
  },

  async 'messages, headers and the results of sends'(stage) {
    const topic = await stage.topic(2)
    const producer = await stage.producer()
    const headers = { one: 'a', many: ['b', Buffer.from('c')] }
    const messages = [
      { partition: 1, key: 'k', value: 'v', headers, timestamp: '1700000000000' },
      { partition: 0, key: Buffer.from([7]), value: null, timestamp: '1700000000001' },
      { partition: 1, value: Buffer.alloc(0), timestamp: '1700000000002' },
    ]
    const results = [
      await producer.send({ topic, messages }),
      await producer.sendBatch({
        topicMessages: [
          { topic, messages },
          { topic, messages },
        ],
        compression: 1,
        acks: 1,
      }),
      await producer.send({ topic, messages: [] }),
      await producer.send({ topic, messages, acks: 0 }),
    ]
    const seen = (await readAll(stage, { count: 12 })).sort((a, b) => a.partition - b.partition)
    const read = seen.map(({ partition, message }) => {
      const { batchContext, ...fields } = message as Api.KafkaMessage & { batchContext: object }
      return [partition, fields, keysOf(batchContext)]
    })
    return [results, read, await stage.committed()]
  },

  async 'a custom partitioner'(stage) {
    const topic = await stage.topic(3)
    const calls: unknown[] = []
    const producer = await stage.producer({ createPartitioner: () => (call) => calls.push(call) % 3 })
    const stored = await producer.send({ topic, messages: [{ value: 'a', partition: 0 }, { value: 'b' }] })
    const seen = await readAll(stage, { count: 2 })
    return [calls, stored, seen.map(({ partition, message }) => `${partition} ${message.value}`).sort()]
  },

  async 'a registered codec compresses and decompresses, with its own options and errors'(stage) {
    const topic = await stage.topic()
    const calls: string[] = []
    let level = 0
    using _codec = registered(stage, {
      async compress({ buffer }) {
        if (level < 0) throw new RangeError('No such level')
        calls.push('compress')
        return gzipSync(buffer, { level })
      },
      async decompress(bytes) {
        calls.push(`decompress ${bytes.length > 1000 ? 'large' : 'small'}`)
        return gunzipSync(bytes)
      },
    })
    const producer = await stage.producer()
    const send = () => producer.send({ topic, compression: 1, messages: [{ value: 'x'.repeat(1000) }, { value: 'y' }] })
    await send()
    level = 9
    await send()
    level = -1
    const { name, message } = await send().catch((error) => error.cause ?? error)
    const seen = await readAll(stage, { count: 4 })
    return [calls, name, message, seen.map(({ message }) => `${message.offset} ${message.value!.length}`)]
  },

  async 'a transaction compresses as each send says'(stage) {
    const topic = await stage.topic()
    let count = 0
    const compress: Codec['compress'] = async ({ buffer }) => gzipSync(buffer, { level: ++count })
    using _codec = registered(stage, { compress, decompress: async (bytes) => gunzipSync(bytes) })
    const producer = await stage.producer({ transactionalId: stage.name, retry: PATIENT_RETRY })
    const transaction = await producer.transaction()
    // Only with compression is the large message below the limit of the topic.
    for (const [compression, bytes] of [0, 1, 0, 1].map((id) => [id, id === 0 ? 1 : 2 ** 21] as const))
      await transaction.send({ topic, compression, messages: [{ value: Buffer.alloc(bytes) }] })
    await transaction.commit()
    return [count, (await readAll(stage, { count: 4 })).map(({ message }) => message.value!.length)]
  },

  async 'a message that is neither text nor bytes is rejected, and an empty timestamp means now'(stage) {
    const topic = await stage.topic()
    const producer = await stage.producer({ retry: QUICK_RETRY })
    const send = (message: object) => producer.send({ topic, messages: [{ value: 'v', ...message }] })
    const errors = []
    for (const message of [{ value: { id: 7 } }, { key: { id: 7 } }, { headers: { user: [{ id: 7 }] } }])
      errors.push(await send(message).catch(({ name }) => name))
    await send({ timestamp: 0 })
    const seen = await readAll(stage, { count: 1 })
    return [errors, seen.map(({ message }) => [`${message.value}`, Number(message.timestamp) > 0])]
  },

  async 'sends beyond maxInFlightRequests are reported as queued'(stage) {
    const topic = await stage.topic()
    const producer = await stage.producer({ maxInFlightRequests: 2 })
    const send = () => producer.send({ topic, messages: [{ value: 'v' }] })
    await send()
    const events = recorded(producer, 'REQUEST_QUEUE_SIZE')
    await Promise.all(range(5).map(send))
    return events
  },

  async 'an admin call fails after requestTimeout, and the next call works'(stage) {
    const brokers = [await brokerThatCreatesNothing(stage.world)]
    const kafka = new stage.library.Kafka({ ...stage.config, brokers, requestTimeout: 500 })
    const admin = stage.owned(kafka.admin())
    const timeouts = recorded(admin, 'REQUEST_TIMEOUT')
    const error = await failure(() => admin.createTopics({ topics: [{ topic: 'never' }], timeout: 60_000 }))
    return [error, await admin.listTopics(), timeouts[0]!['apiName'], keysOf(timeouts[0])]
  },

  async 'errors of a producer'(stage) {
    const topic = await stage.topic()
    const messages = [{ value: 'v' }]
    const producer = await stage.producer({ allowAutoTopicCreation: false, retry: QUICK_RETRY })
    const idempotent = await stage.producer({ idempotent: true })
    return [
      await failure(() => producer.send({ topic: '', messages })),
      await failure(() => producer.send({ topic, messages: [{ key: 'k' } as never] })),
      await failure(() => producer.send({ topic: `${topic}-missing`, messages })),
      await failure(() => producer.send({ topic: 'not valid', messages })),
      await failure(() => producer.send({ topic, messages: [{ value: Buffer.alloc(2 ** 21) }] })),
      await failure(() => producer.transaction()),
      await failure(() => producer.on('unknown' as never, () => {})),
      await failure(() => idempotent.send({ topic, messages, acks: 1 })),
      await producer.disconnect().then(() => failure(() => producer.send({ topic, messages }))),
      await producer.connect().then(() => producer.send({ topic, messages })),
    ]
  },

  async 'brokers as a function, and errors of connect'(stage) {
    const connect = (brokers: Api.KafkaConfig['brokers']) =>
      stage.owned(new stage.library.Kafka({ ...stage.config, brokers, retry: QUICK_RETRY }).admin()).connect()
    await connect(async () => stage.config.brokers as string[])
    return [await failure(() => connect([])), await failure(() => connect(() => [undefined as never]))]
  },

  async 'the events of a consumer, in order'(stage) {
    await stage.filled(3)
    const consumer = stage.consumer()
    const log: unknown[] = []
    for (const key of [
      'CONNECT',
      'GROUP_JOIN',
      'START_BATCH_PROCESS',
      'END_BATCH_PROCESS',
      'COMMIT_OFFSETS',
      'STOP',
      'DISCONNECT',
    ] as const) {
      consumer.on(consumer.events[key], (event) => {
        const { memberId, leaderId, duration, ...payload } = event.payload ?? {}
        log.push([keysOf(event), event.type, payload, typeof memberId, typeof leaderId, typeof duration])
      })
    }
    const frequent = (['HEARTBEAT', 'FETCH_START', 'FETCH', 'REQUEST'] as const).map((key) => recorded(consumer, key))
    const commits = recorded(consumer, 'COMMIT_OFFSETS')
    await consumer.connect()
    await consumer.subscribe({ topic: new RegExp(`^${stage.name}$`), fromBeginning: true })
    await consumer.run({ eachMessage: async ({ message }) => void log.push(message.offset) })
    await stage.until(() => commits.length > 0 && frequent.every(({ length }) => length > 0))
    const { members, ...group } = await consumer.describeGroup()
    await consumer.disconnect()
    const assignment = stage.library.AssignerProtocol.MemberAssignment.decode(members[0]!.memberAssignment)
    return [log, frequent.map(([first]) => keysOf(first)), frequent[1]![0], group, keysOf(members[0]), assignment]
  },

  async 'subscribe creates its topic, and starts at the end'(stage) {
    const producer = await stage.filled(2)
    const [consumer, created] = [stage.consumer(), `${stage.name}-created`]
    await consumer.subscribe({ topics: [stage.name] })
    await consumer.subscribe({ topics: [created], fromBeginning: true })
    const exists = (await stage.admin.listTopics()).includes(created)
    await producer.send({ topic: created, messages: [{ value: 'early' }] })
    const values: string[] = []
    await consumer.run({ eachMessage: async ({ message }) => void values.push(`${message.value}`) })
    await stage.until(() => values.length === 1)
    await producer.send({ topic: stage.name, messages: [{ value: 'late' }] })
    await stage.until(() => values.length === 2)
    return [exists, values]
  },

  async 'errors of a consumer'(stage) {
    const topic = await stage.topic()
    const consumer = stage.consumer({ allowAutoTopicCreation: false })
    const calls = [
      () => stage.kafka.consumer({} as never),
      () => stage.kafka.consumer({ groupId: 'g', heartbeatInterval: 5, sessionTimeout: 5 }),
      () => consumer.subscribe({} as never),
      () => consumer.subscribe({ topics: [1 as never] }),
      () => consumer.subscribe({ topic: `${topic}-missing` }),
      () => consumer.seek({ topic, partition: 0, offset: '1' }),
      () => consumer.pause([{ topic }]),
      () => consumer.commitOffsets([{ topic, partition: 0, offset: '-1' }]),
    ]
    const errors = []
    for (const call of calls) errors.push(await failure(call))
    return [errors, consumer.paused()]
  },

  async 'eachBatch continues after the resolved offset'(stage) {
    await stage.filled(5)
    const consumer = await stage.subscribed()
    const commits = recorded(consumer, 'COMMIT_OFFSETS')
    const log: unknown[] = []
    await consumer.run({
      eachBatchAutoResolve: false,
      async eachBatch({ batch, resolveOffset, uncommittedOffsets, isRunning, isStale, heartbeat }) {
        for (const { offset } of batch.messages.slice(0, 2)) resolveOffset(offset)
        await heartbeat()
        const { topics } = uncommittedOffsets()
        const offsets = [
          batch.firstOffset(),
          batch.lastOffset(),
          batch.highWatermark,
          batch.offsetLag(),
          batch.offsetLagLow(),
        ]
        log.push([
          offsets,
          batch.isEmpty(),
          isRunning(),
          isStale(),
          topics.flatMap(({ partitions }) => partitions.map(({ offset }) => offset)),
        ])
      },
    })
    await stage.until(() => commits.length === 3)
    return [log, await stage.committed()]
  },

  async 'a batch is as large as maxBytesPerPartition allows'(stage) {
    const topic = await stage.topic()
    const producer = await stage.producer()
    for (const _ of range(4)) await producer.send({ topic, messages: [{ value: Buffer.alloc(700_000) }] })
    const consumer = await stage.subscribed({ maxBytesPerPartition: 2_200_000 })
    const sizes: number[] = []
    await consumer.run({ eachBatch: async ({ batch }) => void sizes.push(batch.messages.length) })
    await stage.until(async () => (await stage.committed())[0] === '4')
    return sizes
  },

  async 'the functions of a handler work after it has returned, also after a rebalance'(stage) {
    await stage.filled(3)
    const [consumer, other] = [await stage.subscribed(), stage.consumer()]
    const joins = recorded(consumer, 'GROUP_JOIN')
    const payloads: Api.EachBatchPayload[] = []
    await consumer.run({
      autoCommit: false,
      eachBatchAutoResolve: false,
      async eachBatch(payload) {
        payloads.push(payload)
        payload.pause()
      },
    })
    await stage.until(() => payloads.length === 1)
    await other.subscribe({ topic: stage.name })
    await other.run({ autoCommit: false, eachMessage: async () => {} })
    await stage.until(() => joins.length >= 2)
    const joinCount = joins.length
    await other.disconnect()
    await stage.until(() => joins.length > joinCount)
    const { heartbeat, resolveOffset, commitOffsetsIfNecessary, uncommittedOffsets, isRunning } = payloads[0]!
    await heartbeat()
    resolveOffset('1')
    await commitOffsetsIfNecessary(uncommittedOffsets())
    consumer.resume([{ topic: stage.name }])
    await stage.until(() => payloads.length === 2)
    await consumer.stop()
    return [payloads[1]!.batch.firstOffset(), await stage.committed(), isRunning()]
  },

  async 'an offset out of range does not stay committed, and so skips nothing when the log has grown'(stage) {
    const topic = await stage.topic()
    await stage.admin.setOffsets({ groupId: stage.name, topic, partitions: [{ partition: 0, offset: '5' }] })
    const consumer = await stage.subscribed()
    await consumer.run({ eachMessage: async () => {} })
    await stage.until(async () => (await stage.committed())[0] !== '5')
    await consumer.stop()
    await (await stage.producer()).send({ topic, messages: range(7).map((index) => ({ value: `${index}` })) })
    return (await readAll(stage, { consumer, count: 7 })).map(({ message }) => message.offset)
  },

  async 'commits by threshold, and by hand'(stage) {
    await stage.filled(5)
    const consumer = await stage.subscribed()
    const commits = recorded(consumer, 'COMMIT_OFFSETS') as unknown as Api.Offsets[]
    await consumer.run({ autoCommitThreshold: 2, eachMessage: async () => {} })
    await stage.until(() => commits.length === 3)
    await consumer.stop()
    await consumer.run({ autoCommit: false, eachMessage: async () => {} })
    await consumer.commitOffsets([{ topic: stage.name, partition: 0, offset: '1', metadata: 'note' }])
    const offsets = commits.map(({ topics }) => `${topics[0]!.partitions[0]!.offset}`)
    return [offsets, await stage.admin.fetchOffsets({ groupId: stage.name })]
  },

  async 'seek before and within a batch'(stage) {
    await stage.filled(6)
    const consumer = await stage.subscribed()
    const seek = (offset: string) => consumer.seek({ topic: stage.name, partition: 0, offset })
    const offsets: string[] = []
    const running = consumer.run({
      async eachMessage({ message }) {
        if (offsets.push(message.offset) === 2) seek('-2')
        if (offsets.length === 3) seek('4')
      },
    })
    seek('2')
    await running
    await stage.until(async () => (await stage.committed())[0] === '6')
    return offsets
  },

  async 'pause stops one partition after the current message'(stage) {
    await stage.filled(3, 2)
    const consumer = await stage.subscribed()
    const seen: string[] = []
    let resume = (): void => {}
    await consumer.run({
      partitionsConsumedConcurrently: 2,
      async eachMessage({ partition, message, pause }) {
        seen.push(`${partition} ${message.offset}`)
        if (partition === 0 && message.offset === '0') resume = pause()
      },
    })
    await stage.until(async () => (await stage.committed()).join() === '1,3')
    const during = [consumer.paused(), seen.toSorted()]
    resume()
    await stage.until(() => seen.length === 6)
    consumer.pause([{ topic: stage.name }])
    consumer.resume([{ topic: stage.name, partitions: [0] }])
    return [during, seen.slice(4), consumer.paused()]
  },

  async 'a failing handler is retried, crashes and restarts'(stage) {
    await stage.filled(3)
    const consumer = await stage.subscribed({ retry: QUICK_RETRY })
    const log: unknown[] = []
    for (const key of ['STOP', 'DISCONNECT', 'GROUP_JOIN'] as const)
      consumer.on(consumer.events[key], () => log.push(key))
    consumer.on(consumer.events.CRASH, ({ payload }) =>
      log.push([shapeOf(payload.error), payload.error.message, payload.restart]),
    )
    let failures = 0
    await consumer.run({
      async eachMessage({ message }) {
        log.push(message.offset)
        if (message.offset === '1' && ++failures <= 4) throw new Error('The database is down')
      },
    })
    await stage.until(() => log.includes('2'))
    return [...log]
  },

  async 'a bug in a handler, or restartOnFailure, ends the consumer'(stage) {
    await stage.filled(2)
    const outcomes = []
    for (const error of [new TypeError('A bug'), new Error('Declined')]) {
      const consumer = await stage.subscribed({ retry: { retries: 0, restartOnFailure: async () => false } })
      const crashes = recorded(consumer, 'CRASH')
      await consumer.run({
        eachMessage: ({ message }) => (message.offset === '1' ? Promise.reject(error) : Promise.resolve()),
      })
      await stage.until(() => crashes.length > 0)
      outcomes.push([shapeOf(crashes[0]!['error']), crashes[0]!['restart'], await stage.committed()])
    }
    return outcomes
  },

  async 'the other partitions are handled before a bug in a handler ends the consumer'(stage) {
    await stage.filled(3, 3)
    const consumer = await stage.subscribed()
    const crashes = recorded(consumer, 'CRASH')
    await consumer.run({
      eachMessage: ({ partition }) =>
        partition === 0 ? Promise.reject(new TypeError('A bug')) : stage.world.time.sleep(400),
    })
    await stage.until(() => crashes.length > 0)
    return [crashes[0]!['restart'], await stage.committed()]
  },

  async 'a listener of a crash cancels the restart only if it stops the consumer later'(stage) {
    await stage.filled(1)
    const outcomes = []
    for (const delayMs of [0, 10]) {
      const consumer = await stage.subscribed({ groupId: `${delayMs}`, retry: { retries: 0, initialRetryTime: 200 } })
      consumer.on(consumer.events.CRASH, async () => {
        if (delayMs > 0) await stage.world.time.sleep(delayMs)
        await consumer.disconnect()
      })
      let calls = 0
      await consumer.run({ eachMessage: () => (++calls === 1 ? Promise.reject(new Error('Down')) : Promise.resolve()) })
      await stage.world.time.sleep(2000)
      outcomes.push(calls)
    }
    return outcomes
  },

  async 'listeners commit before a rebalance, and run a stopped consumer again'(stage) {
    const producer = await stage.filled(1)
    const [consumer, other] = [await stage.subscribed(), await stage.subscribed()]
    const { name: topic } = stage
    const [values, crashes] = [new Set<string>(), recorded(consumer, 'CRASH')]
    const run = () =>
      consumer.run({ autoCommit: false, eachMessage: async ({ message }) => void values.add(`${message.value}`) })
    const commits: Promise<void>[] = []
    consumer.on(consumer.events.REBALANCING, () => {
      for (const offset of ['0', '1']) commits.push(consumer.commitOffsets([{ topic, partition: 0, offset }]))
    })
    await run()
    await other.run({ autoCommit: false, eachMessage: async () => {} })
    await Promise.all(commits)
    await other.disconnect()
    await stage.world.time.sleep(1000)
    const remove = consumer.on(consumer.events.STOP, run)
    await consumer.stop()
    remove()
    await producer.send({ topic, messages: [{ value: 'later' }] })
    await stage.until(() => values.has('later'))
    return [await stage.committed(), crashes]
  },

  async 'a disconnect does not reject a pending connect, and its listener can connect again'(stage) {
    const topic = await stage.topic()
    const producer = await stage.producer()
    for (const part of [stage.owned(stage.kafka.producer()), stage.consumer(), stage.owned(stage.kafka.admin())])
      await Promise.all([part.connect(), part.disconnect()])
    const send = () =>
      producer.send({ topic, messages: [{ value: 'v' }] }).catch(({ name, message }) => [name, message])
    const outcomes: Promise<unknown>[] = []
    const remove = producer.on(producer.events.DISCONNECT, () => outcomes.push(send(), producer.connect().then(send)))
    await producer.disconnect()
    remove()
    return await Promise.all(outcomes)
  },

  async 'a stop does not replace an offset that was committed by hand'(stage) {
    await stage.filled(3)
    const consumer = await stage.subscribed()
    await consumer.run({ eachMessage: async () => {} })
    await stage.until(async () => (await stage.committed())[0] === '3')
    await Promise.all([
      consumer.commitOffsets([{ topic: stage.name, partition: 0, offset: '1' }]),
      consumer.disconnect(),
    ])
    return await stage.committed()
  },

  async 'of concurrent commits, only the invalid ones fail'(stage) {
    await stage.filled(10, 2)
    const consumer = await stage.subscribed({ retry: QUICK_RETRY })
    await consumer.run({ autoCommit: false, eachMessage: async () => {} })
    const flaws = [
      {},
      {},
      { partition: 9 },
      {},
      { metadata: 'x'.repeat(5000) },
      {},
      { partition: 1 },
      { partition: 1, metadata: 'x'.repeat(5000) },
    ]
    const commits = flaws.map((flaw, at) =>
      consumer.commitOffsets([{ topic: stage.name, partition: 0, offset: `${at}`, ...flaw }]),
    )
    return [(await Promise.allSettled(commits)).map(({ status }) => status), await stage.committed()]
  },

  async 'with no retries, calls fail at once while the broker is down'(stage) {
    const { time, network } = stage.world
    const { name: topic } = stage
    await stage.filled(1)
    const retry = { retries: '0' as never }
    const kafka = new stage.library.Kafka({ ...stage.config, retry })
    const [producer, admin, consumer] = [kafka.producer(), kafka.admin(), kafka.consumer({ groupId: topic, retry })]
    await producer.connect()
    await consumer.subscribe({ topic })
    await consumer.run({ autoCommit: false, eachMessage: async () => {} })
    const calls = [
      () => producer.send({ topic, messages: [{ value: 'v' }] }),
      () => admin.createTopics({ topics: [{ topic }] }),
      () => admin.fetchOffsets({ groupId: topic }),
      () => admin.listTopics(),
      () => consumer.commitOffsets([{ topic, partition: 0, offset: '1' }]),
    ]
    for (const call of calls) await call()
    network.crash(BROKER_HOST)
    const startMs = time.monotonicMs()
    const isQuick = () => time.monotonicMs() - startMs < 2000
    return await Promise.all(calls.map((call) => call().then(() => 'resolved', isQuick)))
  },

  async 'options of other types than the declared ones'(stage) {
    const { name: topic } = stage
    const loose = { connectionTimeout: '900', enforceRequestTimeout: 1, ssl: 0, sasl: '' }
    const kafka = new stage.library.Kafka({ ...stage.config, ...(loose as object) })
    const admin = stage.owned(kafka.admin())
    const create = (options: object) =>
      admin.createTopics({ topics: [{ topic, numPartitions: '2' as never }], ...options })
    const log: unknown[] = [await create({ validateOnly: 'yes', waitForLeaders: 0 }), await admin.listTopics()]
    log.push(await create({ validateOnly: 0 }))
    await admin.createPartitions({
      topicPartitions: [{ topic, count: '3' }],
      validateOnly: null,
      timeout: '5000',
    } as never)
    const producer = await stage.filled(1, 3)
    // kafkajs sends null as 0, and then waits for a response that never comes.
    const acks = (stage.libraryName === 'adapter' ? null : 0) as never
    log.push(await producer.send({ topic, acks, messages: [{ partition: 0, value: 'v' }] }))
    const consumer = await stage.subscribed({
      maxBytes: '100000',
      sessionTimeout: 20_000 / 3,
      readUncommitted: 1,
    } as never)
    let running = 0
    const eachMessage = async (): Promise<void> => {
      log.push(++running)
      await stage.world.time.sleep(10)
      running--
    }
    await consumer.run({ partitionsConsumedConcurrently: '3' as never, eachMessage })
    await stage.until(async () => (await stage.committed()).join() === '2,1,1')
    return log
  },

  async 'a custom assigner'(stage) {
    await stage.filled(1, 3)
    const { MemberMetadata, MemberAssignment } = stage.library.AssignerProtocol
    const userData = Buffer.from('zone a')
    const calls: unknown[] = []
    const lastOnly: Api.PartitionAssigner = ({ cluster, groupId }) => ({
      name: 'LastOnly',
      version: 1,
      protocol: ({ topics }) => ({
        name: 'LastOnly',
        metadata: MemberMetadata.encode({ version: 1, topics, userData }),
      }),
      async assign({ members: [member], topics }) {
        const partitions = cluster
          .findTopicPartitionMetadata(topics[0]!)
          .toSorted((a, b) => a.partitionId - b.partitionId)
        calls.push([groupId, topics, partitions, MemberMetadata.decode(member!.memberMetadata)])
        const assignment = { [topics[0]!]: [2], other: [0] }
        return [
          {
            memberId: member!.memberId,
            memberAssignment: MemberAssignment.encode({ version: 1, assignment, userData }),
          },
        ]
      },
    })
    const consumer = await stage.subscribed({ partitionAssigners: [lastOnly] })
    const [joins, unsubscribed] = [recorded(consumer, 'GROUP_JOIN'), recorded(consumer, 'RECEIVED_UNSUBSCRIBED_TOPICS')]
    const partitions = (await readAll(stage, { consumer, count: 1 })).map(({ partition }) => partition)
    const { memberId: _, ...warning } = unsubscribed[0]!
    return [calls, partitions, joins[0]!['groupProtocol'], joins[0]!['memberAssignment'], warning]
  },

  async 'transactions commit, abort and fence'(stage) {
    const topic = await stage.topic()
    const config = { transactionalId: stage.name, retry: PATIENT_RETRY }
    const producer = await stage.producer(config)
    const log: unknown[] = []
    for (const [index, end] of (['commit', 'abort', 'commit'] as const).entries()) {
      const transaction = await producer.transaction()
      log.push(await failure(() => producer.transaction()))
      await transaction.send({ topic, messages: [{ value: `${end} ${index}` }] })
      await transaction.sendOffsets({
        consumerGroupId: `${topic}-source`,
        topics: [{ topic, partitions: [{ partition: 0, offset: `${index + 1}` }] }],
      })
      log.push(
        transaction.isActive(),
        await transaction[end](),
        transaction.isActive(),
        await failure(() => transaction.commit()),
      )
    }
    await stage.until(async () => (await stage.admin.fetchTopicOffsets(topic))[0]!.high === '6')
    const values = (await readAll(stage, { count: 2 })).map(({ message }) => `${message.offset} ${message.value}`)
    log.push(values, await stage.admin.fetchOffsets({ groupId: `${topic}-source` }))
    const fenced = await producer.transaction()
    await fenced.send({ topic, messages: [{ value: 'fenced' }] })
    await (await (await stage.producer(config)).transaction()).abort()
    const { type, code } = await fenced.commit().catch((error) => error.cause ?? error)
    return [log, type, code]
  },

  async 'admin: topics, records and settings'({ admin, name: topic }) {
    const topics = [{ topic, numPartitions: 2, configEntries: [{ name: 'retention.ms', value: '5000000' }] }]
    const query = { resources: [{ type: 2, name: topic, configNames: ['retention.ms'] }], includeSynonyms: true }
    const change = {
      resources: [{ type: 2, name: topic, configEntries: [{ name: 'retention.ms', value: '6000000' }] }],
      validateOnly: false,
    }
    return [
      await admin.createTopics({ topics }),
      await admin.createTopics({ topics }),
      await failure(() => admin.createTopics({ topics: [{ topic: 'not valid' }] })),
      await failure(() => admin.createTopics({ topics: [...topics, ...topics] })),
      await admin.createPartitions({ topicPartitions: [{ topic, count: 3 }] }),
      await failure(() => admin.createPartitions({ topicPartitions: [{ topic, count: 1 }] })),
      await admin.fetchTopicMetadata({ topics: [topic] }),
      await failure(() => admin.fetchTopicMetadata({ topics: [`${topic}-missing`] })),
      await failure(() => admin.fetchTopicOffsets(`${topic}-missing`)),
      await admin.describeConfigs(query),
      await admin.alterConfigs(change),
      await admin.describeConfigs(query),
      await admin.describeCluster(),
      await admin.listPartitionReassignments({}),
      await failure(() =>
        admin.alterPartitionReassignments({
          topics: [{ topic, partitionAssignment: [{ partition: 0, replicas: [99] }] }],
        }),
      ),
      await admin.deleteTopics({ topics: [topic] }),
      await failure(() => admin.deleteTopics({ topics: [topic] })),
    ]
  },

  async 'admin: offsets and groups'(stage) {
    const { admin, name: topic, name: groupId } = stage
    const producer = await stage.filled(4)
    const log: unknown[] = [
      await admin.fetchTopicOffsetsByTimestamp(topic, 1),
      await admin.fetchTopicOffsetsByTimestamp(topic, 2 ** 50),
    ]
    await admin.deleteTopicRecords({ topic, partitions: [{ partition: 0, offset: '1' }] })
    log.push(await producer.send({ topic, messages: [{ value: 'after' }] }))
    log.push(await admin.fetchTopicOffsets(topic), await stage.committed(), await admin.describeGroups([groupId]))
    const consumer = await stage.subscribed()
    await consumer.run({ eachMessage: async () => {} })
    log.push(
      await failure(() => admin.resetOffsets({ groupId, topic, earliest: true })),
      await failure(() => admin.deleteGroups([groupId])),
    )
    await consumer.disconnect()
    log.push(
      (await admin.listGroups()).groups.filter((group) => group.groupId === groupId),
      await admin.deleteGroups([groupId]),
    )
    return log
  },

  async 'admin: ACLs'({ admin, name }) {
    const acl = {
      resourceType: 2,
      resourceName: `${name}-locked`,
      resourcePatternType: 3,
      principal: 'User:ann',
      host: '*',
      operation: 3,
      permissionType: 3,
    }
    return [
      await admin.createAcls({ acl: [acl] }),
      await admin.describeAcls(acl),
      await admin.deleteAcls({ filters: [acl] }),
      await admin.describeAcls(acl),
      await failure(() => admin.createAcls({ acl: [{ ...acl, operation: 99 as never }] })),
    ]
  },
}
