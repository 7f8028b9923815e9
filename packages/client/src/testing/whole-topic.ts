/** A test helper that reads all current records of a topic, partition by partition. */
import { describeTopics } from '../admin/topics.ts'
import type { Client } from '../client.ts'
import { AssignedConsumer, type AssignedConsumerOptions } from '../consumer/assigned-consumer.ts'
import type { ConsumerRecord } from '../consumer/fetched-batch.ts'

export interface WholeTopicOptions extends Pick<AssignedConsumerOptions, 'isolation'> {
  /** The partitions to read. Default: all. */
  readonly partitions?: readonly number[]
}

export async function readTopic(
  client: Client,
  topic: string,
  { partitions, ...options }: WholeTopicOptions = {},
): Promise<ConsumerRecord[]> {
  const numbers = partitions ?? (await describeTopics(client, [topic]))[0]!.partitions.map(({ partition }) => partition)
  const assignments = numbers.map((partition) => ({ topic, partition, from: 'beginning', until: 'end' }) as const)
  await using consumer = await AssignedConsumer.open(client, { assignments, ...options })
  return await Array.fromAsync(consumer.records())
}

export async function readValues(client: Client, topic: string, options: WholeTopicOptions = {}): Promise<string[]> {
  return (await readTopic(client, topic, options)).map(({ value }) => String(value))
}
