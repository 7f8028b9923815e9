/**
 * The records of `_schemas`, in Confluent's format. Keys and values are JSON, and a null value is a tombstone. So is an
 * empty value, which Karapace writes instead.
 *
 *   keytype          other fields of the key    value
 *   SCHEMA           subject, version           subject, version, id, schema, deleted; schemaType, references, metadata, ruleSet, md5
 *   CONFIG, MODE     subject, unless global     the settings; mode
 *   DELETE_SUBJECT   subject                    version: all versions up to this one are soft-deleted. If omitted (Redpanda), all are
 *   CLEAR_SUBJECT    subject, unless global     Confluent removes the soft-deleted versions of this scope. Ottla only reads it.
 *   CONTEXT          tenant, context            the same
 *   NOOP             highestIdOf: a context     id: the highest id that the context has assigned or skipped. That of `.__GLOBAL` applies to all
 *
 * Ottla adds `highestIdOf`, and `fingerprint` in the value of SCHEMA. Other registries skip both.
 *
 * Validity: records of other types are skipped. Redpanda adds `seq` to its keys, and a record with a value is valid
 * only at that offset.
 */
import { isObject, unreachable } from '@ottla/base'
import { DEFAULT_CONTEXT, qualify } from '../subject-names.ts'
import {
  guidOf,
  guidOfDigest,
  type Metadata,
  type Reference,
  type RuleSet,
  type SchemaContent,
} from './schema-content.ts'

/** The largest id or version. */
export const INT32_MAX = 2 ** 31 - 1

export interface StoredSchema extends SchemaContent {
  readonly id: number
  readonly guid: string
  /** A hash that is equal for semantically equivalent schemas. Null if another registry has stored the schema. */
  readonly fingerprint: string | null
}

export interface Config {
  readonly compatibilityLevel?: string
  readonly compatibilityPolicy?: string
  readonly compatibilityGroup?: string
  readonly normalize?: boolean
  readonly validateFields?: boolean
  readonly validateNewSchemas?: boolean
  readonly validateRules?: boolean
  readonly alias?: string
  readonly defaultMetadata?: Metadata
  readonly overrideMetadata?: Metadata
  readonly defaultRuleSet?: RuleSet
  readonly overrideRuleSet?: RuleSet
}

/** A decoded record. A null `value` is a tombstone. */
export type Entry =
  | {
      readonly kind: 'version'
      readonly subject: string
      readonly version: number
      readonly value: VersionValue | null
    }
  | { readonly kind: 'config'; readonly scope: string; readonly value: Config | null }
  | { readonly kind: 'mode'; readonly scope: string; readonly value: string | null }
  | { readonly kind: 'subject-deleted'; readonly subject: string; readonly value: number | null }
  | { readonly kind: 'scope-cleared'; readonly scope: string; readonly value: true | null }
  | { readonly kind: 'context'; readonly context: string; readonly value: true | null }
  | { readonly kind: 'highest-id'; readonly context: string; readonly value: number | null }

interface VersionValue {
  readonly schema: StoredSchema
  readonly isDeleted: boolean
}

export interface TextRecord {
  readonly key: string
  readonly value: string | null
}

type Fields = Readonly<Record<string, unknown>>

const TENANT = 'default'
const NO_REFERENCES: readonly Reference[] = []

export class MalformedRecordError extends Error {
  override readonly name = 'MalformedRecordError'
}

/** The fields are in Confluent's order, because compaction compares the bytes of keys. */
export function encodeKey(entry: Entry): string {
  const ofScope = (keytype: string, scope: string): string =>
    JSON.stringify({ keytype, subject: scope || undefined, magic: 0 })
  switch (entry.kind) {
    case 'version':
      return JSON.stringify({ keytype: 'SCHEMA', subject: entry.subject, version: entry.version, magic: 1 })
    case 'config':
      return ofScope('CONFIG', entry.scope)
    case 'mode':
      return ofScope('MODE', entry.scope)
    case 'subject-deleted':
      return ofScope('DELETE_SUBJECT', entry.subject)
    case 'scope-cleared':
      return ofScope('CLEAR_SUBJECT', entry.scope)
    case 'context':
      return JSON.stringify({ keytype: 'CONTEXT', tenant: TENANT, context: entry.context, magic: 0 })
    case 'highest-id':
      return JSON.stringify({ keytype: 'NOOP', highestIdOf: entry.context, magic: 0 })
    default:
      return unreachable(entry)
  }
}

export function encodeValue(entry: Entry): string | null {
  if (entry.value === null) return null
  switch (entry.kind) {
    case 'version':
      return JSON.stringify({ subject: entry.subject, version: entry.version, ...fieldsOfVersion(entry.value) })
    case 'config':
      return JSON.stringify({ subject: entry.scope || undefined, ...entry.value })
    case 'mode':
      return JSON.stringify({ subject: entry.scope || undefined, mode: entry.value })
    case 'subject-deleted':
      return JSON.stringify({ subject: entry.subject, version: entry.value })
    case 'scope-cleared':
      return JSON.stringify({ subject: entry.scope || undefined })
    case 'context':
      return JSON.stringify({ tenant: TENANT, context: entry.context })
    case 'highest-id':
      return JSON.stringify({ id: entry.value })
    default:
      return unreachable(entry)
  }
}

function fieldsOfVersion({ schema, isDeleted }: VersionValue): Fields {
  const { id, guid, type, text, references, metadata, ruleSet, fingerprint } = schema
  // Earlier releases hash rules differently, so they need the stored GUID too.
  const storesGuid = ruleSet !== null || guid !== guidOf(schema)
  return {
    id,
    ...(storesGuid && { md5: Buffer.from(guid.replaceAll('-', ''), 'hex').toString('base64') }),
    ...(type !== 'AVRO' && { schemaType: type }),
    ...(references.length > 0 && { references }),
    ...(metadata !== null && { metadata }),
    ...(ruleSet !== null && { ruleSet }),
    schema: text,
    deleted: isDeleted,
    ...(fingerprint !== null && { fingerprint }),
  }
}

/** Returns null for a record that has no effect. Throws MalformedRecordError. */
export function decodeRecord(record: TextRecord, offset: number): Entry | null {
  const key = objectIn(record.key)
  const { seq } = key
  if (record.value !== null && typeof seq === 'number' && seq !== offset) {
    // A write that loses a race lands after the offset that it expected, never before it.
    if (seq < offset) return null
    throw new MalformedRecordError(`Redpanda wrote it at offset ${seq}, so the topic was copied without its offsets`)
  }
  const subject = subjectIn(key)
  const read = <T>(decode: (fields: Fields) => T): T | null => (record.value ? decode(objectIn(record.value)) : null)
  switch (key['keytype']) {
    case 'SCHEMA':
      return { kind: 'version', subject, version: integerIn(key, 'version'), value: read(versionIn) }
    case 'CONFIG':
      return { kind: 'config', scope: subject, value: read(configIn) }
    case 'MODE':
      return { kind: 'mode', scope: subject, value: read((fields) => stringIn(fields, 'mode')) }
    case 'DELETE_SUBJECT':
      return {
        kind: 'subject-deleted',
        subject,
        value: read((fields) => integerIn({ version: INT32_MAX, ...fields }, 'version')),
      }
    case 'CLEAR_SUBJECT':
      return { kind: 'scope-cleared', scope: subject, value: read(() => true as const) }
    case 'CONTEXT':
      return { kind: 'context', context: stringIn(key, 'context'), value: read(() => true as const) }
    case 'NOOP':
      if (key['highestIdOf'] === undefined) return null
      return { kind: 'highest-id', context: stringIn(key, 'highestIdOf'), value: read((all) => integerIn(all, 'id')) }
    default:
      return null
  }
}

/** Whether the record has a value and Redpanda's `seq`. */
export function isSequenced({ key, value }: TextRecord): boolean {
  return value !== null && key.includes('"seq"') && typeof objectIn(key)['seq'] === 'number'
}

/** Returns the schema id in a record, even if the record has no effect or its other fields are malformed. */
export function claimedIdOf(record: TextRecord): { readonly subject: string; readonly id: number } | null {
  try {
    const key = objectIn(record.key)
    if (key['keytype'] !== 'SCHEMA' || !record.value) return null
    return { subject: subjectIn(key), id: integerIn(objectIn(record.value), 'id') }
  } catch (error) {
    if (error instanceof MalformedRecordError) return null
    throw error
  }
}

function subjectIn({ subject }: Fields): string {
  return qualify(typeof subject === 'string' ? subject : '', DEFAULT_CONTEXT)
}

function versionIn(fields: Fields): VersionValue {
  const { schemaType, references, metadata, ruleSet, md5, fingerprint, deleted } = fields
  const schema = {
    id: integerIn(fields, 'id'),
    guid: '',
    type: typeof schemaType === 'string' ? schemaType : 'AVRO',
    text: stringIn(fields, 'schema'),
    references: Array.isArray(references) && references.length > 0 ? references.map(referenceIn) : NO_REFERENCES,
    metadata: isObject(metadata) ? (metadata as Metadata) : null,
    ruleSet: isObject(ruleSet) ? (ruleSet as RuleSet) : null,
    fingerprint: typeof fingerprint === 'string' ? fingerprint : null,
  }
  schema.guid = typeof md5 === 'string' ? guidOfDigest(Buffer.from(md5, 'base64')) : guidOf(schema)
  return { schema, isDeleted: deleted === true }
}

function referenceIn(fields: unknown): Reference {
  if (!isObject(fields)) throw new MalformedRecordError('a reference is not an object')
  return { name: stringIn(fields, 'name'), subject: stringIn(fields, 'subject'), version: integerIn(fields, 'version') }
}

function configIn({ subject: _, ...settings }: Fields): Config {
  return Object.fromEntries(Object.entries(settings).filter(([, value]) => value !== null))
}

function objectIn(text: string): Fields {
  try {
    const parsed: unknown = JSON.parse(text)
    if (isObject(parsed)) return parsed
  } catch {
    // Invalid JSON is reported by the error that is thrown below.
  }
  throw new MalformedRecordError('its key or value is not a JSON object')
}

function stringIn(fields: Fields, name: string): string {
  const value = fields[name]
  if (typeof value !== 'string') throw new MalformedRecordError(`"${name}" is not a string`)
  return value
}

function integerIn(fields: Fields, name: string): number {
  const value = fields[name]
  if (typeof value !== 'number' || (value | 0) !== value) throw new MalformedRecordError(`"${name}" is not an integer`)
  return value
}
