/**
 * Checks the lines of `consume --json` that go to a topic without a subject. Their bytes stay as they are, so consumers
 * look their schema ids up in this cluster's registry, where the id of another cluster means another schema.
 */
import { BoundedMap } from '@ottla/base'
import type { Client } from '@ottla/client'
import { describeTopics } from '@ottla/client/admin'
import { SchemaRegistryError } from '@ottla/client/errors'
import type { ProducerRecord } from '@ottla/client/producer'
import type { Part } from '@ottla/insight/record-json'
import {
  copyError,
  copyOf,
  decoderOfId,
  hasNoSchemas,
  isDecodable,
  matchesOf,
  planFrom,
  RecordFilter,
  RecordReader,
  type Remedies,
  type SchemaDecoder,
  Schemas,
} from '@ottla/insight/records'
import type { RegistryAccess } from './registry-access.ts'

interface CheckOptions {
  readonly topic: string
  readonly part: Part
  readonly registry: RegistryAccess
  readonly client: Client
  readonly optionNames: Remedies
  readonly signal: AbortSignal
}

interface Source {
  readonly topic: string
  readonly partition: number
  readonly offset: number
}

const IDS_MAX = 10_000

/** The check returns null for a record without a schema id. It rejects with EncodingError or SchemaRegistryError. */
export function foreignCopyCheck(
  options: CheckOptions,
): (record: ProducerRecord, line: Buffer) => Promise<void> | null {
  const { part } = options
  /** The decoder of each id that may mean another schema, and null for the other ids. */
  const doubted = new BoundedMap<string, SchemaDecoder | null>(IDS_MAX)
  return (record, line) => {
    const given = record[part]
    if (given == null) return null
    const bytes = Buffer.from(given)
    const copy = copyOf(bytes, part, record.headers)
    if (copy === null || !copy.id.startsWith('ids/') || doubted.get(copy.id) === null) return null
    const check = async (): Promise<void> => {
      const source = sourceOf(line)
      if (source === null) return
      if (!doubted.has(copy.id)) doubted.set(copy.id, await doubtedDecoder(copy.id, { ...options, source, bytes }))
      const decoder = doubted.get(copy.id)
      // Other data, such as a long, may begin like a schema id.
      if (decoder != null && isDecodable(copy, decoder))
        throw copyError(copy, {
          ...options,
          problem: `which is no version of "${source.topic}-${part}" in this registry`,
        })
    }
    return check()
  }
}

/** Returns null for a line that `consume` has not written. */
function sourceOf(line: Buffer): Source | null {
  const { topic, partition, offset } = JSON.parse(line.toString())
  const isCopy = typeof topic === 'string' && Number.isSafeInteger(partition) && Number.isSafeInteger(offset)
  return isCopy ? { topic, partition, offset } : null
}

/** Returns null if the user can read no schema with this id, or if this cluster shows that the id is its own. */
async function doubtedDecoder(id: string, options: CheckOptions & { source: Source; bytes: Buffer }) {
  const { topic, part, registry, client, source, bytes, signal } = options
  try {
    if (registry.isAssumed && (await hasNoSchemas(client, signal))) return null
    const decoder = await decoderOfId(registry, id, `${topic}-${part}`)
    if (decoder === null) return null
    const subjects = (await registry.requestJson({ path: `/schemas/${id}/subjects?deleted=true` })) as string[]
    if (subjects.includes(`${source.topic}-${part}`)) return null
    return (await recordAt(client, source, signal))?.[part]?.equals(bytes) === true ? null : decoder
  } catch (error) {
    if (error instanceof SchemaRegistryError && !error.isTemporary) return null
    throw error
  }
}

async function recordAt(client: Client, { topic, partition, offset }: Source, signal: AbortSignal) {
  const [described] = await describeTopics(client, [topic], { signal })
  if (described?.error !== null || !described.partitions.some((one) => one.partition === partition)) return null
  const wanted = [{ partition, start: offset, end: offset + 1 }]
  const { ranges } = await planFrom(client, topic, { newestFirst: false, ranges: wanted, signal })
  const all = { filter: new RecordFilter({}), reader: new RecordReader(new Schemas(null), null) }
  for await (const { record } of matchesOf(client, { ...all, topic, ranges, signal }))
    if (record !== null) return record
  return null
}
