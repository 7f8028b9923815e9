/**
 * Avro's object container files, as Iceberg uses them for manifests and manifest lists.
 *
 * | bytes  | field                                                                        |
 * | ------ | ---------------------------------------------------------------------------- |
 * | 4      | magic `Obj` 01                                                               |
 * | a map  | the header: `avro.schema`, `avro.codec`, and the keys of the application     |
 * | 16     | the sync marker                                                              |
 * | blocks | each: the number of values, a length, the compressed values, the sync marker |
 *
 * A file is written once, completely, before anything names it. Writers differ in the names of fields, so fields are
 * read by `field-id`.
 */
import { deflateRawSync, inflateRawSync } from 'node:zlib'
import { errorMessageOf } from '@ottla/base'
import { decompress } from '@ottla/protocol/records'
import { ByteReader, ByteWriter, FormatError, plainValues } from '@ottla/schemas'
import { avroReader, avroWriter, parseAvro } from '@ottla/schemas/avro'
import { TableError } from './table-error.ts'

const MAGIC = Buffer.from('Obj\x01')
const SYNC_BYTES = 16
const SNAPPY_CHECKSUM_BYTES = 4
const BLOCK_VALUES_MAX = 200
const BLOCK_BYTES_MAX = 256 * 1024 * 1024
const HEADER = '{"type":"map","values":"bytes"}'

export interface AvroRecord {
  readonly type: 'record'
  readonly name: string
  readonly fields: readonly { readonly name: string; readonly 'field-id': number; readonly type: unknown }[]
}

export class AvroFileWriter {
  readonly #file = new ByteWriter()
  readonly #block = new ByteWriter()
  readonly #write: (to: ByteWriter, value: unknown) => void
  readonly #sync: Buffer
  #count = 0

  /** `sync` is 16 random bytes. */
  constructor(schema: AvroRecord, { header, sync }: { header: Readonly<Record<string, string>>; sync: Buffer }) {
    const text = JSON.stringify(schema)
    const entries = Object.entries({ ...header, 'avro.schema': text, 'avro.codec': 'deflate' })
    this.#write = avroWriter(parseAvro(text))
    this.#sync = sync
    this.#file.bytes(MAGIC)
    avroWriter(parseAvro(HEADER))(this.#file, Object.fromEntries(entries.map(([key, one]) => [key, Buffer.from(one)])))
    this.#file.bytes(sync)
  }

  add(value: unknown): void {
    this.#write(this.#block, value)
    if (++this.#count === BLOCK_VALUES_MAX) this.#endBlock()
  }

  finish(): Buffer {
    if (this.#count > 0) this.#endBlock()
    return this.#file.take()
  }

  #endBlock(): void {
    const compressed = deflateRawSync(this.#block.take())
    this.#file.zigzag(this.#count)
    this.#file.zigzag(compressed.length)
    this.#file.bytes(compressed)
    this.#file.bytes(this.#sync)
    this.#count = 0
  }
}

/**
 * Yields the values of a file, with the names that `schema` gives to their field ids. A field that the file lacks is
 * undefined. Logical types are ignored, and a long is a bigint only if it is no safe integer. Throws TableError.
 */
export function* avroValues<Value>(
  bytes: Buffer,
  { schema, path }: { schema: AvroRecord; path: string },
): Generator<Value> {
  try {
    const from = new ByteReader(bytes)
    const header = readHeader(from)
    const make = { ...plainValues('number'), integer: (value: number | bigint) => value }
    const read = avroReader(make, parseAvro(renamed(String(header['avro.schema']), schema)))
    const sync = from.take(SYNC_BYTES)
    while (from.left > 0) {
      const count = Number(from.zigzag())
      const block = new ByteReader(decompressed(from.take(Number(from.zigzag())), header['avro.codec'] ?? 'null'))
      if (!from.take(SYNC_BYTES).equals(sync)) throw new FormatError('a block does not end with the sync marker')
      for (let index = block.expect(count); index > 0; index--) yield read(block) as Value
      block.end()
    }
  } catch (cause) {
    throw damagedFile(path, errorMessageOf(cause))
  }
}

/** Throws TableError. */
export function avroHeader(bytes: Buffer, path: string): Record<string, string> {
  try {
    return readHeader(new ByteReader(bytes))
  } catch (cause) {
    throw damagedFile(path, errorMessageOf(cause))
  }
}

function readHeader(from: ByteReader): Record<string, string> {
  if (!from.take(MAGIC.length).equals(MAGIC)) throw new FormatError('it is not an Avro file')
  const header = avroReader(plainValues('number'), parseAvro(HEADER))(from) as Record<string, Buffer>
  return Object.fromEntries(Object.entries(header).map(([key, value]) => [key, String(value)]))
}

/** Returns the name that a file gives to the field with this id. Throws TableError. */
export function writtenName(bytes: Buffer, { id, path }: { id: number; path: string }): unknown {
  let name: unknown
  eachObject(JSON.parse(avroHeader(bytes, path)['avro.schema'] ?? 'null'), (one) => {
    if (one['field-id'] === id) name = one['name']
  })
  return name
}

export function damagedFile(path: string, why: string): TableError {
  return new TableError(
    `Cannot read ${path}: ${why}. Restore the file from a backup or a version of the store`,
    'unusable',
  )
}

function renamed(written: string, schema: AvroRecord): string {
  const names = new Map<unknown, unknown>()
  eachObject(schema, (one) => names.set(one['field-id'], one['name']))
  const parsed: unknown = JSON.parse(written)
  eachObject(parsed, (one) => {
    if ('field-id' in one) one['name'] = names.get(one['field-id']) ?? `field_${one['field-id']}`
    if ('logicalType' in one) one['logicalType'] = undefined
  })
  return JSON.stringify(parsed)
}

function eachObject(json: unknown, visit: (object: Record<string, unknown>) => void): void {
  if (typeof json !== 'object' || json === null) return
  visit(json as Record<string, unknown>)
  for (const child of Object.values(json)) eachObject(child, visit)
}

function decompressed(block: Buffer, codec: string): Buffer {
  const limits = { maxBytes: BLOCK_BYTES_MAX }
  if (codec === 'null') return block
  if (codec === 'deflate') return inflateRawSync(block, { maxOutputLength: BLOCK_BYTES_MAX })
  if (codec === 'zstandard') return decompress('zstd', block, limits)
  if (codec === 'snappy') return decompress('snappy', block.subarray(0, -SNAPPY_CHECKSUM_BYTES), limits)
  throw new FormatError(`the codec "${codec}" is not supported`)
}
