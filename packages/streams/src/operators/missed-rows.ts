/**
 * Counts the records that a join has left unmatched although their row was in the table's backlog. A key that finds no
 * row while the table has unread records is remembered until it gets one, or the backlog ends. A miss that cannot be
 * checked is counted, because its row may exist.
 *
 * The keys are only in memory. The number of their misses is committed with the offsets, so that a restart can count
 * them.
 */
import { keyId } from '../encoding/keys.ts'
import type { MissType } from '../topology.ts'
import { watch } from './late-rows.ts'
import type { Scope } from './operator.ts'
import { TableLookup } from './tables.ts'

/** The number of keys that a join of a task remembers. */
const MISSED_KEYS_MAX = 100_000

interface MissOptions {
  readonly name: string
  readonly type: MissType
  readonly table: ConstructorParameters<typeof TableLookup>[1]
  /** The inputs from which the table is computed. */
  readonly topics: readonly string[]
}

export class MissedRows {
  readonly #scope: Scope
  readonly #options: MissOptions
  readonly #table: TableLookup
  /** The number of unchecked misses, by key id. */
  readonly #counts = new Map<string, number>()
  #uncheckedCount = 0

  constructor(scope: Scope, options: MissOptions) {
    this.#scope = scope
    this.#options = options
    this.#table = new TableLookup(scope, options.table)
    const prefix = `missed:${options.name}:`
    for (const { metadata } of scope.context.positions.values())
      for (const field of metadata.split(' '))
        if (field.startsWith(prefix)) this.#report(Number(field.slice(prefix.length)))
    watch(scope, options.table.store, ({ key }) => this.#check(key))
    scope.fields.push(() => {
      if (this.#uncheckedCount > 0 && scope.hasBacklog(options.topics)) return [prefix + this.#uncheckedCount]
      this.#counts.clear()
      this.#uncheckedCount = 0
      return []
    })
  }

  /** Called for a miss while the table has a backlog. */
  add(key: unknown): void {
    const id = keyId(key)
    const count = this.#counts.get(id) ?? 0
    if (count === 0 && this.#counts.size === MISSED_KEYS_MAX) return this.#report(1)
    this.#counts.set(id, count + 1)
    this.#uncheckedCount++
  }

  #check(key: unknown): void {
    if (this.#uncheckedCount === 0) return
    const id = keyId(key)
    const count = this.#counts.get(id)
    if (count === undefined || this.#table.latest(key)[0] === null) return
    this.#counts.delete(id)
    this.#uncheckedCount -= count
    this.#report(count)
  }

  #report(count: number): void {
    this.#scope.context.report({ type: this.#options.type, source: this.#options.name, count })
  }
}
