/**
 * Parses topic and partition arguments: `orders` for all partitions of the topic, or `orders:0,2-4` for some of them.
 */
import type { Client } from '@ottla/client'
import { NotFoundError } from '../exit-codes.ts'
import { parsePartitions } from './arguments.ts'

export interface TopicPartitions {
  readonly topic: string
  /** The selected partitions, or null for all partitions. */
  readonly partitions: readonly number[] | null
}

export function parseTopicPartitions(text: string): TopicPartitions {
  const at = text.indexOf(':')
  if (at < 0) return { topic: text, partitions: null }
  return { topic: text.slice(0, at), partitions: parsePartitions(text.slice(at + 1)) }
}

/** Formats the selection in the argument syntax, for use in messages. */
export function partitionsOf(selected: readonly TopicPartitions[]): string {
  return selected
    .map(({ topic, partitions }) => (partitions === null ? topic : `${topic}:${partitions.join(',')}`))
    .join(' ')
}

/**
 * Returns one entry per partition. Rejects with ProtocolError or NotFoundError if a topic or a partition does not
 * exist.
 */
export async function resolvePartitions(
  client: Client,
  selected: readonly TopicPartitions[],
  signal: AbortSignal,
): Promise<{ readonly topic: string; readonly partition: number }[]> {
  const byKey = new Map<string, { topic: string; partition: number }>()
  for (const { topic, partitions } of selected) {
    const { length } = (await client.metadata.find(topic, { timeoutMs: 0, autoCreate: false, signal })).partitions
    const missing = partitions?.find((partition) => partition >= length)
    if (missing !== undefined)
      throw new NotFoundError(`Topic "${topic}" has no partition ${missing}: it has ${length}, numbered from 0`)
    // A partition that is listed twice is returned only once.
    for (const partition of partitions ?? Array.from({ length }, (_, index) => index))
      byKey.set(`${topic} ${partition}`, { topic, partition })
  }
  return [...byKey.values()]
}
