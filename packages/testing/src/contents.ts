/** What a test cluster holds, through Kafka's protocol: create topics, read them, and delete everything. */
import { deleteGroups, listGroups } from '@ottla/client/admin/groups.ts'
import { createTopics, deleteTopics, describeTopics, listTopics, type NewTopic } from '@ottla/client/admin/topics.ts'
import { listTransactions } from '@ottla/client/admin/transactions.ts'
import type { Client } from '@ottla/client/client.ts'
import { AssignedConsumer } from '@ottla/client/consumer/assigned-consumer.ts'
import type { ConsumerRecord } from '@ottla/client/consumer/fetched-batch.ts'
import type { Isolation } from '@ottla/client/offsets.ts'
import { Producer } from '@ottla/client/producer/producer.ts'
import type { ErrorName, ProtocolError } from '@ottla/protocol/errors.ts'
import { poll } from './poll.ts'

export async function createAll(client: Client, topics: readonly NewTopic[]): Promise<void> {
  if (topics.length > 0) throwFirst(await createTopics(client, topics))
}

/** A producer's commit returns before the markers are written. */
export async function markersWritten(client: Client): Promise<void> {
  const ending = async (): Promise<string[]> => {
    const found = await listTransactions(client, { states: ['PrepareCommit', 'PrepareAbort'] })
    return found.map(({ transactionalId, state }) => `"${transactionalId}" is in state ${state}`)
  }
  await poll(ending, { goal: 'transactions to end' })
}

export async function readAll(client: Client, topic: string, isolation: Isolation): Promise<ConsumerRecord[]> {
  await markersWritten(client)
  const described = await describeTopics(client, [topic])
  throwFirst(described)
  const assignments = described[0]!.partitions.map(({ partition }) => {
    return { topic, partition, from: 'beginning', until: 'end' } as const
  })
  await using reader = await AssignedConsumer.open(client, { assignments, isolation })
  const records = await Array.fromAsync(reader.records())
  return records.toSorted((a, b) => a.partition - b.partition)
}

/** A group with members cannot be deleted. It loses its offsets with the topics. */
export async function deleteAll(client: Client): Promise<void> {
  for (const { transactionalId } of await listTransactions(client, { states: ['Ongoing'] })) {
    // A new producer with the same id aborts the open transaction.
    await using successor = new Producer(client, { transactionalId })
    await successor.transaction(async () => {})
  }
  const topics = (await listTopics(client)).filter(({ isInternal }) => !isInternal).map(({ name }) => name)
  if (topics.length > 0) throwFirst(await deleteTopics(client, topics))
  const groups = (await listGroups(client)).map(({ groupId }) => groupId)
  if (groups.length > 0) throwFirst(await deleteGroups(client, groups), ['NON_EMPTY_GROUP', 'GROUP_ID_NOT_FOUND'])
}

function throwFirst(outcomes: readonly { error: ProtocolError | null }[], tolerated: readonly ErrorName[] = []): void {
  for (const { error } of outcomes) if (error !== null && !tolerated.includes(error.error)) throw error
}
