/**
 * Passes one leaf of a row group to the library, which encodes its pages and computes its statistics. The library's own
 * way from rows to leaves would take a third of the CPU time of a sync, and allows only one encoding for all leaves of
 * a column.
 */
import { assert } from '@ottla/base'
import { compress } from '@ottla/protocol/records'
import type { Writer } from 'hyparquet-writer'
import { writeColumn } from 'hyparquet-writer/src/column.js'
import type { Leaf } from './parquet-schema.ts'

/**
 * The values of a row, in the order of the schema's fields. A missing value is null or undefined.
 *
 * - A primitive has the form of a `Bound`, but every 64-bit integer and decimal is a bigint.
 * - A struct is an object without inherited properties, a list is an array, and a map is an array of `{ key, value }`.
 */
export type Row = readonly unknown[]

export type ColumnChunk = ReturnType<typeof writeColumn>['chunk']

/** The library doubles the buffer of a page as it grows, so a page ends just below a power of two. */
const PAGE_BYTES = 480 * 1024
const ZSTD_LEVEL = 1
const COMPRESSORS = { ZSTD: (page: Uint8Array) => compress('zstd', asBuffer(page), ZSTD_LEVEL) }
const SAMPLE_VALUES = 500
/** Strings get no dictionary if more than this share of a sample is distinct. */
const DISTINCT_SHARE_MAX = 0.9

export function writeChunk(writer: Writer, { rows, leaf }: { rows: readonly Row[]; leaf: Leaf }): ColumnChunk {
  const { type, path } = leaf
  const pageData = shredded(rows, leaf)
  const { values } = pageData
  const isUnique = type === 'string' && isMostlyDistinct(values)
  if (isUnique) encodeStrings(values)
  // Spark's vectorized reader lacks the library's default for booleans. The library's dictionary takes −0 for 0.
  const hasNegativeZero = (type === 'float' || type === 'double') && values.some((value) => Object.is(value, -0))
  const column = {
    columnName: path.map(({ element }) => element.name).join('.'),
    element: path.at(-1)!.element,
    schemaPath: [{ name: 'table' }, ...path.map(({ element }) => element)],
    codec: 'ZSTD' as const,
    compressors: COMPRESSORS,
    pageSize: PAGE_BYTES,
    stats: true,
    columnIndex: false,
    offsetIndex: false,
    ...((isUnique || hasNegativeZero || type === 'boolean') && { encoding: 'PLAIN' as const }),
  }
  return writeColumn({ writer, column, pageData }).chunk
}

/** Lists the values of a leaf with their definition and repetition levels, as in the Dremel paper. */
function shredded(rows: readonly Row[], { path }: Leaf) {
  let maxDefinitionLevel = 0
  let maxRepetitionLevel = 0
  const steps = path.map(({ key, element: { repetition_type } }) => {
    const isRequired = repetition_type === 'REQUIRED'
    if (!isRequired) maxDefinitionLevel++
    return { key, isRequired, repetitionLevel: repetition_type === 'REPEATED' ? ++maxRepetitionLevel : 0 }
  })
  const values: unknown[] = []
  const definitionLevels: number[] = []
  const repetitionLevels: number[] = []
  const visit = (parent: unknown, firstStep: number, parentLevel: number, repetitionLevel: number): void => {
    let value = parent
    let level = parentLevel
    for (let index = firstStep; index < steps.length; index++) {
      const step = steps[index]!
      if (step.repetitionLevel > 0) {
        const items = value as readonly unknown[]
        for (let i = 0; i < items.length; i++)
          visit(items[i], index + 1, level + 1, i === 0 ? repetitionLevel : step.repetitionLevel)
        if (items.length > 0) return
        value = null
        break
      }
      value = (step.key === null ? value : (value as Record<string | number, unknown>)[step.key]) ?? null
      if (step.isRequired) assert(value !== null, 'A required column must have a value')
      else if (value === null) break
      else level++
    }
    values.push(value)
    definitionLevels.push(level)
    if (maxRepetitionLevel > 0) repetitionLevels.push(repetitionLevel)
  }
  for (const row of rows) visit(row, 0, 0, 0)
  return { values, definitionLevels, repetitionLevels, maxDefinitionLevel }
}

/** False for strings that are bytes already. */
function isMostlyDistinct(values: readonly unknown[]): boolean {
  const sample: unknown[] = []
  const stride = Math.ceil(values.length / SAMPLE_VALUES)
  for (let i = 0; i < values.length; i += stride) if (typeof values[i] === 'string') sample.push(values[i])
  return new Set(sample).size > DISTINCT_SHARE_MAX * sample.length
}

/** Replaces the strings by views of one buffer. The library would allocate a buffer for each. */
function encodeStrings(values: unknown[]): void {
  let size = 0
  for (const text of values) if (text !== null) size += Buffer.byteLength(text as string)
  const bytes = Buffer.allocUnsafeSlow(size)
  const { buffer } = bytes
  for (let i = 0, at = 0; i < values.length; i++) {
    const text = values[i] as string | null
    if (text === null) continue
    const length = bytes.write(text, at)
    values[i] = new Uint8Array(buffer, at, length)
    at += length
  }
}

export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
}
