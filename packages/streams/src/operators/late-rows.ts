/**
 * Counts the changes that reach a table after a join has looked up their key for a record that is not earlier. That
 * record may have got an outdated row. The lookups are only in memory, so a restart forgets them.
 */
import { BoundedMap, getOrInsert } from '@ottla/base'
import { keyId } from '../encoding/keys.ts'
import type { Item, Receiver } from './item.ts'
import { fanOut, NOWHERE, relay, type Scope } from './operator.ts'

/** The number of keys that a join of a task remembers. */
const JOINED_KEYS_MAX = 20_000

/** Returns the function that receives each record of the join `name`. */
export function countingLateRows(
  scope: Scope,
  { name, store }: { name: string; store: string },
): (item: Pick<Item, 'key' | 'timestampMs'>) => void {
  const joinedMs = new BoundedMap<string, number>(JOINED_KEYS_MAX)
  watch(scope, store, ({ key, timestampMs }) => {
    if (timestampMs <= (joinedMs.get(keyId(key)) ?? -1))
      scope.context.report({ type: 'late-row', source: name, count: 1 })
  })
  return ({ key, timestampMs }) => {
    const id = keyId(key)
    if (timestampMs > (joinedMs.get(id) ?? -1)) joinedMs.set(id, timestampMs)
  }
}

/** Calls `onChange` after the table in `store` has applied a change. */
function watch(scope: Scope, store: string, onChange: (change: Item) => void): void {
  getOrInsert(scope.tableWatchers, store, () => []).push(relay(NOWHERE, onChange))
}

/** Shows the input of a table to its joins, which were created before it. */
export function watched(scope: Scope, store: string, table: Receiver): Receiver {
  return fanOut([table, ...(scope.tableWatchers.get(store) ?? [])])
}
