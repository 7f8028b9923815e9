/**
 * Derives bounds on `_partition`, `_offset` and `_timestamp` from a WHERE clause. The bounds include every record that
 * satisfies the condition. DuckDB still evaluates the whole clause, so bounds that are too wide only cost time.
 */

export type BoundedColumn = '_partition' | '_offset' | '_timestamp'
export type Operator = '=' | '<>' | '<' | '<=' | '>' | '>='

/**
 * A filter condition. Timestamps are in ms since the Unix epoch. An empty `and` is always true, and represents any
 * expression that cannot be analyzed.
 */
export type Condition =
  | { readonly kind: 'and' | 'or'; readonly children: readonly Condition[] }
  | { readonly kind: 'compare'; readonly column: BoundedColumn; readonly operator: Operator; readonly value: number }

export const ALWAYS: Condition = { kind: 'and', children: [] }

/** All bounds are inclusive. */
export interface Bounds {
  readonly offsetMin: number
  readonly offsetMax: number
  readonly timestampMsMin: number
  readonly timestampMsMax: number
}

const UNBOUNDED: Bounds = {
  offsetMin: -Infinity,
  offsetMax: Infinity,
  timestampMsMin: -Infinity,
  timestampMsMax: Infinity,
}

/** Returns the scan bounds for the partition, or null if none of its records can satisfy the condition. */
export function boundsOf(condition: Condition, partition: number): Bounds | null {
  if (condition.kind === 'compare') {
    const { column, operator, value } = condition
    if (operator === '<>') return column === '_partition' && value === partition ? null : UNBOUNDED
    const [min, max] = rangeOf(operator, value)
    if (column === '_partition') return partition >= min && partition <= max ? UNBOUNDED : null
    if (column === '_offset') return { ...UNBOUNDED, offsetMin: min, offsetMax: max }
    return { ...UNBOUNDED, timestampMsMin: min, timestampMsMax: max }
  }
  const children = condition.children.map((child) => boundsOf(child, partition))
  const possible = children.filter((bounds) => bounds !== null)
  if (condition.kind === 'or') return possible.length === 0 ? null : possible.reduce(combined(Math.min, Math.max))
  if (possible.length < children.length) return null
  const bounds = possible.reduce(combined(Math.max, Math.min), UNBOUNDED)
  return bounds.offsetMin > bounds.offsetMax || bounds.timestampMsMin > bounds.timestampMsMax ? null : bounds
}

/**
 * Returns the range that satisfies a comparison. Fractional values widen the range, because DuckDB's cast to the column
 * type may round up or down.
 */
function rangeOf(operator: Exclude<Operator, '<>'>, value: number): [min: number, max: number] {
  const [below, above] = [Math.floor(value), Math.ceil(value)]
  if (operator === '=') return [below, above]
  if (operator === '<' || operator === '<=') return [-Infinity, operator === '<' ? above - 1 : above]
  return [operator === '>' ? below + 1 : below, Infinity]
}

function combined(lower: typeof Math.min, upper: typeof Math.min): (a: Bounds, b: Bounds) => Bounds {
  return (a, b) => ({
    offsetMin: lower(a.offsetMin, b.offsetMin),
    offsetMax: upper(a.offsetMax, b.offsetMax),
    timestampMsMin: lower(a.timestampMsMin, b.timestampMsMin),
    timestampMsMax: upper(a.timestampMsMax, b.timestampMsMax),
  })
}

/**
 * Returns the records that a scan of the latest value of each key needs. A later record may supersede a matching one,
 * so the scan must reach the end. With several partitions, that record may be in another one, at any offset.
 */
export function withLaterRecords(condition: Condition, partitionCount: number): Condition {
  if (condition.kind !== 'compare')
    return { ...condition, children: condition.children.map((child) => withLaterRecords(child, partitionCount)) }
  if (partitionCount > 1 && condition.column !== '_timestamp') return ALWAYS
  if (condition.column === '_partition' || condition.operator.startsWith('>')) return condition
  return condition.operator === '=' ? { ...condition, operator: '>=' } : ALWAYS
}
