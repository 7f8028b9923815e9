/** The names of a message's fields in JavaScript values and in JSON. */
import type { Field, Type } from 'protobufjs'
import { legacyName } from '../legacy/field-names.ts'
import { defaultJsonName } from './compiler/source-file.ts'

/** `proto`: as in the schema. `json`: protoc's JSON names. `legacy`: the camel case of Ottla 0.2.0. */
export type NameStyle = 'proto' | 'json' | 'legacy'

/** A field keeps its legacy name if its JSON name is also a name of another field, so that no name has two meanings. */
export function fieldNames({ fieldsArray }: Type, style: NameStyle): Map<Field, string> {
  if (style !== 'json') return new Map(fieldsArray.map((one) => [one, style === 'proto' ? one.name : legacyName(one)]))
  const owners = new Map<string, number>()
  for (const field of fieldsArray) {
    for (const name of new Set([field.name, legacyName(field), jsonName(field)]))
      owners.set(name, (owners.get(name) ?? 0) + 1)
  }
  return new Map(fieldsArray.map((one) => [one, owners.get(jsonName(one)) === 1 ? jsonName(one) : legacyName(one)]))
}

function jsonName(field: Field): string {
  // An extension is named after its full name.
  if (field.declaringField !== null) return legacyName(field)
  return field.jsonName ?? defaultJsonName(field.protoName ?? field.name)
}
