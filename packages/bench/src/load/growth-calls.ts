/**
 * Makes one call of an installed package for the rows `growth:`, and fails unless it has handled every item. Arguments:
 * the package's folder, the bootstrap address, the call, a prefix for names, and the size.
 */
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import type * as Core from '@ottla/client'
import type * as Client from '@ottla/client/kafka'

const [folder, brokers = '', call, prefix = '', size = '0'] = process.argv.slice(2)
const { formats, Kafka } = createRequire(`${folder}/`)('ottla') as typeof Client & Pick<typeof Core, 'formats'>
await using kafka = new Kafka({ brokers })
const admin = await kafka.admin()
const names = Array.from({ length: Number(size) }, (_, i) => `${prefix}${i}`)
const first = `${prefix}0`
const READ = {
  host: '*',
  permission: 'allow',
  operation: 'read',
  resourceType: 'topic',
  patternType: 'literal',
} as const
const AT_ONCE = 50
const RECORDS_PER_SEND = 1000

/** Each call resolves with one result for each item. */
const CALLS = {
  connect: async () => [],
  'createAcls for one topic': () =>
    admin.createAcls(names.map((name) => ({ ...READ, principal: `User:${name}`, resourceName: 'orders' }))),
  'createAcls for one user': () =>
    admin.createAcls(names.map((resourceName) => ({ ...READ, principal: `User:${prefix}shop`, resourceName }))),
  listAcls: () => admin.listAcls(),
  'deleteAcls by principal': () => admin.deleteAcls(names.map((name) => ({ principal: `User:${name}` }))),
  createTopics,
  'send to each topic': sendToEach,
  'describeConfigs and listOffsets': async () => {
    await admin.describeConfigs(names.map((name) => ({ type: 'topic', name })))
    return await admin.listOffsets(names.map((topic) => ({ topic, partition: 0, at: 'end' })))
  },
  deleteTopics: () => admin.deleteTopics(names),
  'topics with a record and a group': async () => {
    await createTopics()
    await sendToEach()
    return await inChunks(names, (name) => commit(name, { topic: name, offset: 1 }))
  },
  'alterGroupOffsets, with an event for each group': async () => {
    await admin.createTopics([{ name: first }])
    return await inChunks(names, rewind)
  },
  'alterGroupOffsets, with many events for one group': () =>
    Array.fromAsync(names, (_, i) => commit(first, { topic: first, offset: names.length - i })),
  describeGroups: () => admin.describeGroups(names),
  deleteGroups: () => admin.deleteGroups(names),
  sendBatch: async () => {
    await admin.createTopics([{ name: first, partitions: 3 }])
    const producer = await kafka.producer()
    for (const some of chunksOf(names, RECORDS_PER_SEND))
      await producer.sendBatch(
        first,
        some.map((order) => ({ key: order, value: JSON.stringify({ order }) })),
      )
    return names
  },
  forEach: async () => {
    const consumer = await kafka.consumer({ group: first, topics: [first], from: 'beginning' })
    return await untilAllSeen((see) => consumer.forEach(see))
  },
  'add jobs': async () => {
    const queue = kafka.queue(first, { value: formats.text })
    return await inChunks(names, (name) => queue.add(name))
  },
  'postpone jobs': () =>
    untilAllSeen((see) =>
      kafka.queue(first, { value: formats.text }).work(
        ({ postpone }) => {
          postpone('1h')
          see()
        },
        { concurrency: AT_ONCE },
      ),
    ),
} satisfies Record<string, () => Promise<readonly unknown[]>>

export type CallName = keyof typeof CALLS

function createTopics() {
  return admin.createTopics(names.map((name) => ({ name })))
}

async function sendToEach() {
  const producer = await kafka.producer()
  return await inChunks(names, (topic) => producer.send(topic, { value: topic }))
}

function commit(group: string, offset: { topic: string; offset: number }) {
  return admin.alterGroupOffsets(group, { offsets: [{ ...offset, partition: 0 }] })
}

/** An offset that moves back is an event. */
async function rewind(group: string): Promise<void> {
  for (const offset of [1, 0]) await commit(group, { topic: first, offset })
}

/** Runs a consumer or a worker until its handler has been called for each item. */
async function untilAllSeen(run: (see: () => void) => Promise<unknown>): Promise<readonly string[]> {
  let seen = 0
  await run(() => {
    if (++seen === names.length) void kafka.close()
  })
  return names.slice(0, seen)
}

function chunksOf(items: readonly string[], length: number): string[][] {
  return Array.from({ length: Math.ceil(items.length / length) }, (_, i) => items.slice(i * length, (i + 1) * length))
}

async function inChunks(items: readonly string[], act: (item: string) => Promise<unknown>): Promise<unknown[]> {
  return (await Array.fromAsync(chunksOf(items, AT_ONCE), (some) => Promise.all(some.map(act)))).flat()
}

assert.equal((await CALLS[call as CallName]()).length, names.length)
