/**
 * Finds out, before a topic is mirrored, whether its source stores or writes the message formats from before Kafka
 * 0.11.
 */
import { listed } from '@ottla/base'
import { type ConfigEntry, hasError } from '@ottla/client/admin'
import { ProtocolError } from '@ottla/protocol'
import { type OffsetRange, rangesOf } from './compare-records.ts'
import { type ComparedClusters, type Finding, REMOVE_OLD_RECORDS } from './compared-clusters.ts'
import { type BatchPosition, fetchBatches } from './stored-batches.ts'

type Source = Pick<ComparedClusters, 'source' | 'bounds'>
type IsOld = (offset: number) => Promise<boolean>

/**
 * The number of partitions of a topic for which the end of the old records is searched. The others are only counted.
 */
const SEARCHED_MAX = 10

/** Returns the topic's effective `message.format.version` if that selects an old format, and otherwise null. */
export function oldFormatSetting(entries: readonly ConfigEntry[]): string | null {
  const value = entries.find(({ name }) => name === 'message.format.version')?.value ?? ''
  return /^0\.(8|9|10)\b/.test(value) ? `message.format.version=${value}` : null
}

/**
 * Reads the first and the last batch of each partition. A log's format only rises, unless an operator has lowered it.
 */
export async function findOldFormats(
  clusters: Source,
  topic: { readonly name: string; readonly partitions: number; readonly entries: readonly ConfigEntry[] },
): Promise<Finding | null> {
  const ranges = await rangesOf(clusters.source, topic, clusters.bounds)
  const found: string[] = []
  let count = 0
  for (const [partition, range] of ranges.entries()) {
    const isOld: IsOld = async (offset) => await hasOldFormat(clusters, { topic: topic.name, partition, offset })
    if (range.start === range.end) continue
    const endsOld = await isOld(range.end - 1)
    if (!endsOld && !(await isOld(range.start))) continue
    if (++count > SEARCHED_MAX) continue
    found.push(
      `${topic.name}-${partition} below offset ${endsOld ? range.end : await firstCurrentOffset(range, isOld)}`,
    )
  }
  const setting = oldFormatSetting(topic.entries)
  // From inter.broker.protocol.version 3.0 on, Kafka ignores the setting, as the current format of the records shows.
  if (count === 0 && (setting === null || ranges.some(({ start, end }) => start < end))) return null
  const reasons = [
    ...(count > 0 ? [`The source has such records in ${listed(found, { max: found.length, total: count })}`] : []),
    ...(setting === null ? [] : [`The topic has ${setting}`]),
  ]
  const reason = `A record in a message format from before Kafka 0.11 stops the mirroring of its partition. ${reasons.join('. ')}`
  return { status: 'different', reason, remedy: REMOVE_OLD_RECORDS }
}

async function hasOldFormat({ source, bounds }: Source, position: BatchPosition): Promise<boolean> {
  try {
    if ((await fetchBatches(source, position, bounds)) !== null) return false
  } catch (error) {
    if (hasError(error, 'UNSUPPORTED_FOR_MESSAGE_FORMAT')) return true
    throw error
  }
  throw new ProtocolError('OFFSET_OUT_OF_RANGE', `${position.topic}-${position.partition} was shortened meanwhile`)
}

/** Bisects a log that starts in an old format and ends in the current one. */
async function firstCurrentOffset({ start, end }: OffsetRange, isOld: IsOld): Promise<number> {
  let old = start
  let current = end - 1
  while (current - old > 1) {
    const middle = Math.floor((old + current) / 2)
    if (await isOld(middle)) old = middle
    else current = middle
  }
  return current
}
