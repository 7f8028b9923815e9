/**
 * Parses JSON without converting numbers: 9223372036854775807 is preserved as written, and so are the order of fields
 * and duplicate names.
 */
import { type JsonDialect, readJsonAs } from '@ottla/base/json-reader'
export type JsonNode =
  | { readonly kind: 'object'; readonly fields: readonly JsonField[]; readonly isCut: boolean }
  | { readonly kind: 'list'; readonly items: readonly JsonNode[]; readonly isCut: boolean }
  /** A string. `text` excludes the quotes. */
  | { readonly kind: 'text'; readonly text: string }
  /** A number, true, false or null, as written. */
  | { readonly kind: 'word'; readonly text: string }

export interface JsonField {
  readonly name: string
  readonly value: JsonNode
}

const DEPTH_MAX = 500
const NODES: JsonDialect<JsonNode> = {
  depthMax: DEPTH_MAX,
  object: (members, isCut) => ({ kind: 'object', fields: members.map(([name, value]) => ({ name, value })), isCut }),
  array: (items, isCut) => ({ kind: 'list', items, isCut }),
  string: (text) => ({ kind: 'text', text }),
  word: (text) => ({ kind: 'word', text }),
  expected: (what, position) => new SyntaxError(`Expected ${what} at ${position}`),
  tooDeep: () => new SyntaxError('Nested too deeply'),
}

/**
 * Returns null if the text is not JSON. If `isCut` is set, the text is truncated, and only its complete parts are
 * returned.
 */
export function readJson(text: string, { isCut = false } = {}): JsonNode | null {
  try {
    return readJsonAs(text, { ...NODES, isCut })
  } catch (error) {
    if (error instanceof SyntaxError) return null
    throw error
  }
}

/** The placeholder for a value after the point of truncation. */
export const UNKNOWN_FIELD = '…'

/**
 * Returns the value at a path such as `customer.id`: a scalar's text, or an object's or array's size. Null if the path
 * is absent. A name may itself contain dots.
 */
export function fieldText(node: JsonNode | null, path: string): string | null {
  return node === null ? null : textAt(node, path.split('.'))
}

function textAt(node: JsonNode, path: readonly string[]): string | null {
  if (path.length === 0) return node.kind === 'text' || node.kind === 'word' ? node.text : sizeText(node)
  const children = childrenOf(node)
  for (let names = 1; names <= path.length; names++) {
    const name = path.slice(0, names).join('.')
    const child = children.find(([key]) => key === name)?.[1]
    const found = child === undefined ? null : textAt(child, path.slice(names))
    if (found !== null) return found
  }
  return isCut(node) ? UNKNOWN_FIELD : null
}

/**
 * Formats the size of an object or array, such as `{3}`, or `[71+]` if the text was truncated and more items may
 * follow.
 */
export function sizeText(node: JsonNode): string {
  const size = `${childrenOf(node).length}${isCut(node) ? '+' : ''}`
  return node.kind === 'list' ? `[${size}]` : `{${size}}`
}

function isCut(node: JsonNode): boolean {
  return (node.kind === 'object' || node.kind === 'list') && node.isCut
}

export function childrenOf(node: JsonNode): (readonly [string, JsonNode])[] {
  if (node.kind === 'object') return node.fields.map(({ name, value }) => [name, value] as const)
  return node.kind === 'list' ? node.items.map((item, index) => [String(index), item] as const) : []
}
