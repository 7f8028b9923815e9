/**
 * Describes what a stored number or byte string stands for, so that the compatibility checks find a changed unit or
 * scale. Text is its own meaning.
 */
import { errorAt, shortened } from './bounded-work.ts'
import { connectType, DECIMAL } from './connect-types.ts'
import type { Finding } from './definition.ts'
import { isObject, JsonNumber, type JsonObject, type JsonValue } from './json-tree.ts'

const TIME_NAMES = { date: 'date', clock: 'time', local: 'local-timestamp', instant: 'timestamp' } as const
const UNITS: Readonly<Record<number, string>> = { 0: '', 3: '-millis', 6: '-micros', 9: '-nanos' }

/** The meaning of a type of Kafka Connect or Debezium, under the name that Avro has for it. Null for another type. */
export function connectMeaning(name: JsonValue | undefined, properties: JsonObject): string | null {
  const parameters = properties.get('connect.parameters')
  if (name === DECIMAL) return decimalMeaning(isObject(parameters) ? parameters.get('scale') : undefined)
  const type = connectType(name, 'int') ?? connectType(name, 'long')
  if (type === null) return null
  return type.time === undefined ? 'duration-micros' : `${TIME_NAMES[type.time.of]}${UNITS[type.time.digits]}`
}

export function decimalMeaning(scale: JsonValue | undefined): string {
  return `decimal with scale ${scale instanceof JsonNumber ? scale.text : shortened(String(scale ?? 0))}`
}

/** A plain number may become a time, and the reverse, but the bytes of a decimal are meaningless without its scale. */
export function isChanged(written: string | null, read: string | null): boolean {
  return read !== written && ((read !== null && written !== null) || (read ?? written)!.includes('decimal'))
}

export function changedMeaning(path: string, { written, read }: { written: string; read: string }): Finding {
  const problem = `The writer's ${written} is read as ${read} without conversion, which changes its value`
  return errorAt(path, 'LOGICAL_TYPE_CHANGED', `${problem}. Keep the type, or add a new field instead`)
}
