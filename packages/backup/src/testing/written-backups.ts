/** Writes backups without a cluster. */
import { BatchBuilder } from '@ottla/protocol/records'
import type { Destination } from '../destination.ts'
import type { Backup, TopicBackup } from '../manifest.ts'
import { PartitionCopy } from '../partition-copy.ts'

export function batchAt(
  baseOffset: number,
  { value = 'a' as string | Buffer, timestampMs = baseOffset, count = 1 } = {},
): Buffer {
  const builder = new BatchBuilder()
  for (let index = 0; index < count; index++) builder.append({ timestampMs, key: 'k', value })
  return Buffer.from(builder.build({ baseOffset, leaderEpoch: 3 }))
}

/** `records` has the number of records of each topic, which has one partition. The first id is `1970-01-01T00-00-00Z`. */
export async function writeBackup(
  directory: Destination,
  {
    records = { a: 2, b: 1 },
    ...fields
  }: Partial<Backup> & { readonly records?: Readonly<Record<string, number>> } = {},
): Promise<Backup> {
  await using writing = await directory.beginWriting(0)
  const topics: TopicBackup[] = []
  for (const [name, endOffset] of Object.entries(records)) {
    using copy = new PartitionCopy({ sink: writing.sink, topic: name, partition: 0 })
    copy.begin({ startOffset: 0, endOffset }, { isCompacted: false })
    for (let offset = 0; offset < endOffset; offset++) await copy.take(batchAt(offset))
    const partitions = [await copy.finish()]
    topics.push({ name, topicId: name, replicationFactor: 1, settings: {}, inherited: {}, partitions })
  }
  const empty = { timeMs: 0, clusterId: 'cluster', selection: {}, groups: [], acls: [], quotas: [] }
  const backup = { id: writing.id, topics, ...empty, ...fields }
  return await writing.publish(backup)
}
