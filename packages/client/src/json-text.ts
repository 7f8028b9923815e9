/**
 * Serializes a value for `formats.json`, such that a reader gets what the writer meant. The schema validates the parsed
 * text, which is what a reader will see, and the text omits the fields that the schema strips.
 */
import { errorMessageOf, util } from '@ottla/base'
import { parseJson, stringifyJson } from './exact-json.ts'

/** Returns the schema's output. Throws if the value is invalid. */
export type Validate = (value: unknown) => unknown

type Fields = Record<string, unknown>

/**
 * A field of the written value that the schema's output lacks. `path` omits array indexes, so all elements of an array
 * share it.
 */
interface Unused {
  readonly owner: Fields
  readonly name: string
  readonly path: string
}

/** Throws TypeError if JSON cannot represent the value, and the error of `validate`. */
export function jsonText(value: unknown, validate: Validate | null): string {
  let text = stringifyJson(value)
  if (text === undefined) throw new TypeError(`Cannot encode a value of type ${typeof value} as JSON`)
  if (validate !== null) {
    validate(value)
    text = withoutStripped(text, validate)
  }
  // JSON.stringify writes `null` or `{}` in place of a value that it cannot represent.
  if (text.includes('null') || text.includes('{}')) checkNothingIsLost(value, JSON.parse(text), 'the value')
  return text
}

/**
 * A field that the output lacks was either stripped or consumed by a transformation. It is omitted only if the output
 * is the same without it.
 */
function withoutStripped(text: string, validate: Validate): string {
  const output = readBack(text, validate)
  const written = parseJson(text)
  const unused = [...unusedFields(written, output, '')]
  if (unused.length === 0 || !isComparable(output, new Set())) return text
  let kept = text
  let readPaths: ReadonlySet<string> | undefined
  const isUnread = ({ path }: Unused): boolean => {
    readPaths ??= pathsReadBy(validate, { text, output })
    return !readPaths.has(path)
  }
  // Usually all fields can be omitted at once. Otherwise each half is tried on its own.
  const omit = (groups: readonly Unused[][]): void => {
    const fields = groups.flat()
    const values = fields.map(({ owner, name }) => owner[name])
    for (const { owner, name } of fields) owner[name] = undefined
    const shorter = stringifyJson(written)!
    if (readsAs(output, { shorter, text, validate, mayVary: () => fields.every(isUnread) })) {
      kept = shorter
      return
    }
    for (const [index, { owner, name }] of fields.entries()) owner[name] = values[index]
    if (groups.length === 1) return
    omit(groups.slice(0, groups.length >> 1))
    omit(groups.slice(groups.length >> 1))
  }
  omit([...Map.groupBy(unused, ({ path }) => path).values()])
  return kept
}

function readBack(text: string, validate: Validate): unknown {
  try {
    return validate(parseJson(text))
  } catch (cause) {
    const dates = 'JSON has no dates, sets or maps, so the schema must accept their JSON form, as z.coerce.date() does'
    const advice = `${dates}; only an integer beyond 2^53 is read as a bigint, so use z.coerce.bigint()`
    const reason = errorMessageOf(cause)
    throw new TypeError(`Cannot encode a value that its schema would reject when it is read: ${reason} (${advice})`, {
      cause,
    })
  }
}

function* unusedFields(written: unknown, output: unknown, path: string): Generator<Unused> {
  if (!isObject(written) || !isObject(output) || util.types.isMap(output)) return
  const isArray = Array.isArray(written)
  for (const name of Object.keys(written)) {
    const isUnused = !isArray && !Object.hasOwn(output, name)
    if (!isUnused && !isObject(written[name])) continue
    const inner = isArray ? `${path}[]` : `${path}.${name}`
    if (isUnused) yield { owner: written, name, path: inner }
    else yield* unusedFields(written[name], output[name], inner)
  }
}

/**
 * Whether a comparison sees all of the value. It does not see the private fields of a class, or the variables of a
 * closure.
 */
function isComparable(value: unknown, seen: Set<object>): boolean {
  if (!isObject(value)) return typeof value !== 'function'
  if (seen.has(value) || util.types.isDate(value) || ArrayBuffer.isView(value)) return true
  seen.add(value)
  if (Array.isArray(value) || util.types.isMap(value) || util.types.isSet(value))
    return Array.from(value as Iterable<unknown>).every((one) => isComparable(one, seen))
  // The prototype is not compared with Object.prototype, because the object may come from another realm.
  const prototype: unknown = Object.getPrototypeOf(value)
  const isPlain = prototype === null || Object.getPrototypeOf(prototype) === null
  return isPlain && Object.values(value).every((one) => isComparable(one, seen))
}

/** Returns the paths of the unused fields whose values the schema reads. */
function pathsReadBy(validate: Validate, { text, output }: { text: string; output: unknown }): Set<string> {
  const paths = new Set<string>()
  const probe = parseJson(text)
  for (const { owner, name, path } of [...unusedFields(probe, output, '')]) {
    let value = owner[name]
    const get = (): unknown => {
      paths.add(path)
      return value
    }
    const set = (next: unknown): void => {
      value = next
    }
    Object.defineProperty(owner, name, { get, set })
  }
  validate(probe)
  return paths
}

/** `mayVary` tells whether the omitted fields are known not to cause a difference between outputs that vary anyway. */
function readsAs(
  output: unknown,
  { shorter, text, validate, mayVary }: { shorter: string; text: string; validate: Validate; mayVary: () => boolean },
): boolean {
  try {
    const actual = validate(parseJson(shorter))
    return util.isDeepStrictEqual(output, actual) || (mayVary() && agrees(output, actual, validate(parseJson(text))))
  } catch {
    // The schema requires the field.
    return false
  }
}

/**
 * Compares two outputs, except where `again`, a second output for the first input, differs too: a default may be a
 * random id or a time.
 */
function agrees(expected: unknown, actual: unknown, again: unknown): boolean {
  if (util.isDeepStrictEqual(expected, actual)) return true
  if (!isObject(expected) || !isObject(actual) || !isObject(again) || Object.keys(expected).length === 0)
    return !util.isDeepStrictEqual(expected, again)
  return Object.keys({ ...expected, ...actual }).every((name) => agrees(expected[name], actual[name], again[name]))
}

function checkNothingIsLost(value: unknown, written: unknown, path: string): void {
  if (isObject(value) && typeof value['toJSON'] === 'function' && !util.types.isDate(value)) return
  const lost = lostKind(value, written)
  if (lost !== null) throw new TypeError(`Cannot encode ${path} as JSON: it is ${lost}`)
  if (!isObject(value) || !isObject(written)) return
  for (const name of Object.keys(written)) {
    const inner = written[name]
    if (typeof inner === 'object')
      checkNothingIsLost(value[name], inner, path === 'the value' ? name : `${path}.${name}`)
  }
}

function lostKind(value: unknown, written: unknown): string | null {
  if (typeof value === 'number') return written === null ? `${value}, which would be read as null` : null
  if (!isObject(value)) return null
  const { isDate, isMap, isSet, isPromise } = util.types
  if (isDate(value)) return written === null ? 'an invalid Date' : null
  if (isMap(value)) return 'a Map; convert it with Object.fromEntries'
  if (isSet(value)) return 'a Set; convert it with Array.from'
  return isPromise(value) ? 'a promise; await it' : null
}

function isObject(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null
}
