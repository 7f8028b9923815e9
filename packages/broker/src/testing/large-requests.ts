/** For tests and benchmarks: requests with very long arrays, built from the minimal request of each API. */

/** A request in which one array is long. `path` names the array, such as `topics.partitions`. */
export interface LargeRequest {
  readonly path: string
  readonly request: unknown
}

/**
 * Returns one request for each non-empty array of the minimal request, with `count` elements in that array. All names
 * and numbers are distinct.
 */
export function largeRequests(plain: unknown, count: number): LargeRequest[] {
  return pathsOf(plain).map((path) => ({ path: path.join('.'), request: inflated(plain, path, count) }))
}

function pathsOf(value: unknown): string[][] {
  if (!isStruct(value)) return []
  return Object.entries(value).flatMap(([name, inner]) => {
    if (!Array.isArray(inner) || inner.length === 0) return []
    return [[name], ...pathsOf(inner[0]).map((path) => [name, ...path])]
  })
}

function inflated(value: unknown, [name, ...rest]: readonly string[], count: number): unknown {
  const struct = value as Readonly<Record<string, readonly unknown[]>>
  const [first] = struct[name!]!
  // Acknowledgement types need not be unique, because they are not identifiers and have only a few valid values.
  const areTypes = name === 'acknowledgeTypes'
  const elements =
    rest.length > 0
      ? [inflated(first, rest, count)]
      : Array.from({ length: count }, (_, i) => (areTypes ? first : varied(first, i)))
  return { ...struct, [name!]: elements }
}

function varied(value: unknown, index: number): unknown {
  if (typeof value === 'string') return `${value}${index}`
  if (typeof value === 'number') return index
  if (!isStruct(value)) return value
  const fields = Object.entries(value).map(([name, inner]) => [name, isIdentity(name) ? varied(inner, index) : inner])
  const isKnownById = 'topicId' in value && !('name' in value || 'topic' in value)
  return { ...Object.fromEntries(fields), ...(isKnownById && { topicId: uuidOf(index) }) }
}

function uuidOf(index: number): string {
  const bytes = Buffer.alloc(16)
  bytes.writeUInt32BE(index)
  return bytes.toString('base64url')
}

/**
 * Whether the field identifies an array element, and so must be distinct. All other fields must keep their valid
 * values.
 */
function isIdentity(name: string): boolean {
  return /^(index|partition|partitionIndex)$|^(name|topic|key|resourceName|groupId|memberId|transactionalId|entityName)$/.test(
    name,
  )
}

function isStruct(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value) && !Buffer.isBuffer(value)
}
