/** Encodes a metadata document as versioned JSON, and reads its fields with their types checked. */
import { isObject } from '@ottla/base'

export const SCHEMA_VERSION = 1

/** Thrown for a document that this version cannot read, because it is corrupt or was written by a later version. */
export class DocumentError extends Error {
  override readonly name = 'DocumentError'
}

type Fields = { readonly [name: string]: unknown }

export function encode(fields: Fields, version = SCHEMA_VERSION): string {
  return JSON.stringify({ v: version, ...fields })
}

export function decode(key: string, text: string, versionMax = SCHEMA_VERSION): Fields {
  let fields: Fields
  try {
    fields = objectOf(JSON.parse(text))
  } catch (cause) {
    throw new DocumentError(`Cannot read metadata document "${key}": it is corrupt`, { cause })
  }
  const version = fields['v']
  if (!Number.isInteger(version) || Number(version) < 1 || Number(version) > versionMax) {
    throw new DocumentError(
      `Cannot read metadata document "${key}": it has schema version ${String(version)}, but this version of Ottla supports ` +
        `${versionMax === 1 ? '1 only' : `1 to ${versionMax}`}: upgrade this broker`,
    )
  }
  return fields
}

export function textMap(value: unknown): ReadonlyMap<string, string> {
  return new Map(Object.entries(objectOf(value)).map(([name, text]) => [name, stringOf(text)]))
}

export function objectOf(value: unknown): Fields {
  if (!isObject(value)) throw malformed('an object', value)
  return value
}

export function arrayOf(value: unknown): readonly unknown[] {
  if (!Array.isArray(value)) throw malformed('a list', value)
  return value
}

export function stringOf(value: unknown): string {
  if (typeof value !== 'string') throw malformed('a text', value)
  return value
}

export function nameIn<Name extends string>(
  table: { readonly [name in Name]: number },
  value: string | undefined,
): Name {
  if (value === undefined || !Object.hasOwn(table, value)) throw malformed(Object.keys(table).join(', '), value)
  return value as Name
}

export function numberOf(value: unknown): number {
  if (!Number.isSafeInteger(value)) throw malformed('a whole number', value)
  return value as number
}

export function malformed(expected: string, value: unknown): DocumentError {
  return new DocumentError(`Cannot read a metadata document: expected ${expected}, found ${JSON.stringify(value)}`)
}
