/**
 * Schema id validation (`confluent.key.schema.validation`, `confluent.value.schema.validation`): finds the schema ids
 * in a batch, and declares the interface that verifies them. The broker has no other schema support, and does not
 * decode the records.
 *
 * An id is encoded as the byte 0 followed by an int32, or as the byte 1 followed by a GUID. It is in the header
 * `__key_schema_id` or `__value_schema_id`, or else at the start of the key or value. A null key or value needs no id.
 */
import type { RecordCursor } from '@ottla/protocol/records'

/**
 * The maximum number of distinct schema ids in a batch. It is limited because each id may require a request to the
 * registry.
 */
const BATCH_IDS_MAX = 256
const ID_BYTES = 5
const GUID_BYTES = 17
const PARTS = ['key', 'value'] as const

export type RecordPart = (typeof PARTS)[number]
export type SubjectNameStrategy = 'TopicNameStrategy' | 'RecordNameStrategy' | 'TopicRecordNameStrategy'

/**
 * The subject name strategies for the key and the value. A strategy is null if that part of the record is not
 * validated.
 */
export interface SchemaRules extends Readonly<Record<RecordPart, SubjectNameStrategy | null>> {
  readonly topic: string
}

/** The first record of a batch that uses a given schema id in its key or value. */
export interface SchemaUse {
  readonly batchIndex: number
  readonly part: RecordPart
  /** A GUID is a string of 32 hexadecimal digits. */
  readonly id: number | string
}

/** Verifies schema ids. The application that hosts the broker supplies the implementation. */
export interface SchemaIds {
  /**
   * Returns null if the id is valid for the topic, and otherwise the reason. Returns a promise if it has to query the
   * registry. The promise rejects if the registry is unavailable, and the caller may ignore the promise.
   */
  check(use: SchemaUse, rules: SchemaRules): null | Promise<string | null>
}

export interface InvalidSchemaUse {
  readonly batchIndex: number
  readonly message: string
}

/** Returns the distinct schema ids of the cursor's records, or the first record without a schema id. */
export function findSchemaIds(cursor: RecordCursor, rules: SchemaRules): SchemaUse[] | InvalidSchemaUse {
  const uses: SchemaUse[] = []
  const seen = { key: new Set<number | string>(), value: new Set<number | string>() }
  for (let batchIndex = 0; cursor.next(); batchIndex++) {
    for (const part of PARTS) {
      if (rules[part] === null || (part === 'key' ? cursor.keyLength : cursor.valueLength) < 0) continue
      const id = schemaIdOf(cursor, part)
      if (id === null) {
        const message = `The ${part} has no schema id, which confluent.${part}.schema.validation requires. Use a schema registry serializer`
        return { batchIndex, message }
      }
      if (seen[part].has(id)) continue
      seen[part].add(id)
      if (uses.push({ batchIndex, part, id }) <= BATCH_IDS_MAX) continue
      return { batchIndex, message: `A batch may contain at most ${BATCH_IDS_MAX} different schema ids` }
    }
  }
  return uses
}

export function schemaIdOf(cursor: RecordCursor, part: RecordPart): number | string | null {
  const header = cursor.headerCount === 0 ? null : cursor.headers().findLast(({ key }) => key === `__${part}_schema_id`)
  if (header?.value != null) return readId(header.value, 0, header.value.length)
  if (part === 'key') return readId(cursor.buffer, cursor.keyAt, cursor.keyLength)
  return readId(cursor.buffer, cursor.valueAt, cursor.valueLength)
}

function readId(buffer: Buffer, at: number, length: number): number | string | null {
  if (length >= ID_BYTES && buffer[at] === 0) return buffer.readInt32BE(at + 1)
  return length >= GUID_BYTES && buffer[at] === 1 ? buffer.toString('hex', at + 1, at + GUID_BYTES) : null
}
