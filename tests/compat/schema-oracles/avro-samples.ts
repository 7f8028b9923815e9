/**
 * Generates random Avro schemas and mutations of them. Names come from small sets, so that they often match or collide.
 */
import type { Random } from '@ottla/base'

type Json = unknown
type Attributes = Record<string, Json>

const PRIMITIVES = ['null', 'boolean', 'int', 'long', 'float', 'double', 'bytes', 'string']
const NAMES = ['Order', 'Item', 'Kind', 'Hash', 'Größe', '_a1', 'Node', 'Tag', 'a.Item', 'b.c.Order', 'Site', 'map']
const NAMESPACES = ['a', 'b.c', '']
const FIELDS = ['id', 'name', 'next', 'total', '__proto__', 'é']
const SYMBOLS = ['A', 'B', 'C', 'D']
/** A string that starts with "#" stands for a number with exactly these digits. */
const FRACTIONS = [
  '#1.0',
  '#1e3',
  '#-0.0',
  '#0.00012',
  '#12345678.9',
  '#1.50',
  '#1E-7',
  '#-0',
  '#0.1234567890123456789',
]
const ODD_VALUES: readonly Json[] = [
  ...[null, true, 0, -1, 4, '#2147483648', '#9223372036854775807', ...FRACTIONS, [], {}, [[]], [1], ['A', 'A']],
  ...['', 'a-b', '1a', 'a..b', '.Item', 'NaN', '-Infinity', ' 2.5f', 'x\n\u001f"\\/\u007f😀', 'DESCENDING', 'ignore'],
  ...['record', 'error', 'enum', 'fixed', 'array', { z: 1, 1: [null] }, ...PRIMITIVES, ...NAMES, ...SYMBOLS],
]
const KEYS = 'type name namespace doc aliases default order size items values symbols fields logicalType x 7'.split(' ')

export class AvroSamples {
  readonly #random: Random
  #declared: string[] = []

  constructor(random: Random) {
    this.#random = random
  }

  /** Returns a random schema and a mutation of it. */
  pair(): [string, string] {
    this.#declared = []
    const first = this.#chance(0.8) ? this.#record(3) : this.#type(3)
    const holder = [structuredClone(first)]
    for (let count = 1 + this.#random.below(2); count > 0; count--) this.#mutate(holder)
    return [textOf(first), textOf(holder[0] ?? null)]
  }

  #type(depth: number): Json {
    const choice = this.#random.below(depth > 0 ? 14 : 8)
    if (choice < 4) return this.#pick(PRIMITIVES)
    if (choice === 4) return { type: this.#pick(PRIMITIVES), ...this.#properties() }
    if (choice === 5) return this.#pick(this.#declared.length > 0 && this.#chance(0.9) ? this.#declared : PRIMITIVES)
    if (choice === 6) return { ...this.#naming(), type: 'fixed', size: this.#pick([4, 16]) }
    if (choice === 7) {
      const fallback = this.#chance(0.3) ? { default: 'A' } : {}
      return { symbols: SYMBOLS.slice(0, 1 + this.#random.below(4)), type: 'enum', ...this.#naming(), ...fallback }
    }
    if (choice === 8) return { type: 'array', ...this.#properties(), items: this.#type(depth - 1) }
    if (choice === 9) return { type: 'map', values: this.#type(depth - 1) }
    if (choice > 11) return this.#record(depth)
    const branches = Array.from({ length: 1 + this.#random.below(3) }, () => this.#type(depth - 1))
    return [...new Set([...(this.#chance(0.5) ? ['null'] : []), ...branches.flat()])]
  }

  #record(depth: number): Json {
    const naming = this.#naming()
    const fields = FIELDS.filter(() => this.#chance(0.4)).map((name) => this.#field(name, depth - 1))
    return { ...naming, type: 'record', fields }
  }

  #field(name: string, depth: number): Json {
    const type = this.#type(depth)
    const fallback = this.#chance(0.4) ? { default: this.#valueOf(type) } : {}
    const aliases = this.#chance(0.1) ? { aliases: [this.#pick(FIELDS)] } : {}
    return { ...this.#properties(), ...aliases, type, name, ...fallback }
  }

  #valueOf(type: Json): Json {
    if (Array.isArray(type)) return this.#valueOf(this.#pick(type))
    const { type: kind, items, values, fields } = (typeof type === 'string' ? { type } : type) as Attributes
    if (kind === 'array') return this.#chance(0.5) ? [] : [this.#valueOf(items)]
    if (kind === 'map' && values !== undefined) return { key: this.#valueOf(values) }
    if (kind === 'float' || kind === 'double') return this.#pick(FRACTIONS)
    if (kind === 'record')
      return Object.fromEntries((fields as Attributes[]).map((field) => [field['name'], this.#valueOf(field['type'])]))
    if (kind === 'null') return null
    return { boolean: true, int: 7, long: '#-9223372036854775808' }[kind as string] ?? 'A'
  }

  #naming(): Attributes {
    const unused = NAMES.filter((name) => !this.#declared.includes(name))
    const name = this.#pick(unused.length > 0 ? unused : NAMES)
    this.#declared.push(name)
    const namespace = this.#chance(0.2) ? { namespace: this.#pick(NAMESPACES) } : {}
    const aliases = this.#chance(0.2) ? { aliases: [this.#pick(NAMES), this.#pick(NAMES)] } : {}
    return { ...aliases, ...this.#properties(), name, ...namespace }
  }

  #properties(): Attributes {
    if (this.#chance(0.1)) return { precision: 9, logicalType: 'decimal', scale: this.#random.below(3) }
    return this.#chance(0.2) ? { [this.#pick(['doc', 'x', 'z'])]: this.#pick(ODD_VALUES) } : {}
  }

  /** Changes a random member of a random object or array. */
  #mutate(holder: Json[]): void {
    const parent = this.#pick(containersOf(holder))
    const key = this.#pick(Object.keys(parent)) ?? '0'
    const choice = this.#random.below(10)
    if (Array.isArray(parent)) {
      const index = Number(key)
      const added = typeof (parent[0] as Attributes | undefined)?.['name'] === 'string' && choice < 7
      if (choice < 3) parent.splice(index, 1)
      else if (added) parent.push(this.#field(this.#pick([...FIELDS, 'extra', 'more']), 1))
      else parent.splice(index, choice % 2, choice === 8 ? structuredClone(parent[index] ?? null) : this.#type(1))
    } else if (choice < 1) delete parent[key]
    else if (choice < 4) parent[this.#pick(KEYS)] = structuredClone(this.#pick(ODD_VALUES))
    else if (choice < 6 && 'name' in parent) {
      parent['aliases'] = this.#chance(0.7) ? [parent['name']] : []
      parent['name'] = this.#pick(NAMES)
    } else {
      const place = ['items', 'values', 'type'].find((name) => name in parent) ?? key
      const isDeclaration = ['record', 'enum', 'fixed'].includes(parent[place] as string)
      if (isDeclaration) parent['namespace'] = this.#pick(NAMESPACES)
      else parent[place] = choice < 8 ? this.#type(1) : [parent[place] ?? null, this.#type(0)].flat()
    }
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.below(Math.max(1, items.length))]!
  }

  #chance(probability: number): boolean {
    return this.#random.float() < probability
  }
}

function containersOf(value: Json): (Attributes | Json[])[] {
  if (typeof value !== 'object' || value === null) return []
  return [value as Attributes, ...Object.values(value).flatMap(containersOf)]
}

function textOf(schema: Json): string {
  return JSON.stringify(schema, null, 1).replaceAll(/"#([^"]+)"/g, '$1')
}
