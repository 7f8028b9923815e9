/** Compares a field of a JSON value with a text. Numbers are compared digit for digit, as JSON.parse would round large ones. */

/** With the third argument a reviver gets the text of each number. */
type Reviver = (name: string, value: unknown, context: { readonly source?: string }) => unknown

/** JSON has characters as they are, unless there is a backslash. */
const ESCAPED = '\\'

/** False if no value in these bytes can be the text. Most records are not parsed at all. */
export function mayHave(json: Buffer, wanted: string): boolean {
  return json.includes(wanted) || json.includes(ESCAPED)
}

/** An element of a list has its index as name. A number has to be written as it is wanted: `1.10` is not `1.1`. */
export function fieldEquals(json: Buffer | null, path: readonly string[], wanted: string): boolean {
  if (json === null || !mayHave(json, wanted)) return false
  const text = json.toString()
  const found = fieldOf(parsed(text), path)
  if (typeof found === 'string') return found.trim() === wanted
  if (typeof found === 'number') return found === Number(wanted) && fieldOf(withSources(text), path) === wanted
  return (found === null || typeof found === 'boolean') && String(found) === wanted
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

/** Each number is the text that it had. */
function withSources(text: string): unknown {
  const keepSource: Reviver = (_, value, { source }) => (typeof value === 'number' ? source : value)
  return JSON.parse(text, keepSource as Parameters<typeof JSON.parse>[1])
}

/** A name may have dots itself, as `{"customer.id":17}`. */
function fieldOf(value: unknown, path: readonly string[]): unknown {
  if (path.length === 0) return value
  if (typeof value !== 'object' || value === null) return undefined
  for (let names = 1; names <= path.length; names++) {
    const name = path.slice(0, names).join('.')
    if (!Object.hasOwn(value, name)) continue
    const found = fieldOf((value as Readonly<Record<string, unknown>>)[name], path.slice(names))
    if (found !== undefined) return found
  }
  return undefined
}
