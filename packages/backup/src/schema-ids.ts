/**
 * Finds the schemas that a topic's records use. The result has candidates, because a binary key or value may begin like
 * one that has a schema id.
 */
import { schemaIdOf } from '@ottla/broker/schema-ids'
import { batchAttributes, isControl, isMalformedRecords, RecordReader } from '@ottla/protocol/records'
import type { Destination } from './destination.ts'
import { type Backup, partitionsOf, type SchemaId, type TopicBackup } from './manifest.ts'
import { batchesOf } from './segment-reader.ts'

export interface SchemaIdsOptions {
  readonly topic: TopicBackup
  /** The ids and GUIDs that have or had a schema. */
  readonly among: Pick<ReadonlySet<SchemaId>, 'has'>
  readonly signal: AbortSignal
}

export function schemaIdsIn(batch: Buffer): SchemaId[] {
  if (isControl(batchAttributes(batch, 0))) return []
  const ids = new Set<SchemaId | null>()
  try {
    for (const reader = new RecordReader(batch); reader.next();)
      ids.add(schemaIdOf(reader.cursor, 'key')).add(schemaIdOf(reader.cursor, 'value'))
  } catch (error) {
    // No consumer can decode these records either, so they need no schema.
    if (!isMalformedRecords(error)) throw error
  }
  return [...ids].filter((id) => id !== null)
}

/** Takes the ids from the manifest, and reads the segments for which it has none. */
export async function schemaIdsOf(
  directory: Destination,
  { id }: Backup,
  { topic, among, signal }: SchemaIdsOptions,
): Promise<Set<SchemaId>> {
  const found = new Set<SchemaId>()
  const add = (ids: readonly SchemaId[]): void => {
    for (const one of ids) if (among.has(one)) found.add(one)
  }
  for (const { name, segments } of partitionsOf([topic])) {
    for (const segment of segments) {
      if (segment.schemaIds !== undefined) add(segment.schemaIds)
      else {
        for await (const batch of batchesOf(directory.disk, directory.fileOf(id, name, segment))) {
          signal.throwIfAborted()
          add(schemaIdsIn(batch))
        }
      }
    }
  }
  return found
}
