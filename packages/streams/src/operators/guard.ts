/**
 * Gives a synchronous operator a stream of failures. It is applied only if the application consumes that stream,
 * because it copies and encodes the state that each record touches.
 *
 * Invariant: a record has all of its effects in the operator, or none. Its output is held back until the operator has
 * accepted it, so an error of a later operator is never taken for one of this operator.
 */
import { copyValue } from '../encoding/values.ts'
import type { Change, Store, StoreDefinition, StoreKey, StoreRange } from '../topology.ts'
import { failureOf } from './attempts.ts'
import type { Item, Receiver } from './item.ts'
import { changed, mergeInputs, NOWHERE, type Scope } from './operator.ts'

export interface GuardOptions {
  readonly name: string
  readonly store: StoreDefinition | undefined
  readonly outputs: readonly Receiver[]
  readonly failed: Receiver
  /** Creates the operator, and returns its inputs. */
  create(outputs: readonly Receiver[]): readonly Receiver[]
}

export function guarding(scope: Scope, { name, store: definition, outputs, failed, create }: GuardOptions): Receiver[] {
  const store = definition === undefined ? null : new GuardedStore(scope, definition)
  let held: (() => void)[] | null = null
  const later = (act: () => void): void => (held === null ? act() : void held.push(act))
  const holding = (output: Receiver): Receiver => ({
    push: (item) =>
      later(() => {
        scope.current = item
        output.push(item)
      }),
    advance: (watermarkMs, idleAsOfMs) => later(() => output.advance(watermarkMs, idleAsOfMs)),
  })
  const reject = (item: Item, error: unknown): void => {
    const failure = failureOf(item, error)
    scope.context.report({ type: 'failed', source: name })
    scope.current = item
    failed.push(failure.item)
  }
  const attempt = (input: Receiver, item: Item): void => {
    const acts: (() => void)[] = []
    held = acts
    store?.begin()
    try {
      input.push(item)
    } catch (error) {
      store?.undo()
      acts.splice(0, acts.length, () => reject(item, error))
    }
    store?.end()
    held = null
    for (const act of acts) act()
  }
  if (store !== null) scope.guardedStores.set(definition!.name, store)
  scope.rejectResult = (item, error) => reject(changed(item, item.key, null), error)
  const inputs = create(outputs.map((output) => (output === NOWHERE ? output : holding(output))))
  scope.rejectResult = null
  const used = inputs.filter((input) => input !== NOWHERE)
  const times =
    used.length === 1
      ? [failed]
      : mergeInputs(
          used.map(() => NOWHERE.push),
          { scope, next: failed },
        )
  return inputs.map((input): Receiver => {
    if (input === NOWHERE) return input
    const time = times[used.indexOf(input)]!
    return {
      push: (item) => attempt(input, item),
      advance(watermarkMs, idleAsOfMs) {
        input.advance(watermarkMs, idleAsOfMs)
        time.advance(watermarkMs, idleAsOfMs)
      },
    }
  })
}

/**
 * Between `begin` and `end`, this store returns copies, rejects what a commit would reject, and can undo its writes.
 */
class GuardedStore implements Store {
  readonly #scope: Scope
  readonly #definition: StoreDefinition
  readonly #store: Store
  readonly #caches: (() => void)[] = []
  /** The values that the current record has replaced. Undefined stands for an absent key. */
  #replaced: Map<StoreKey, unknown> | null = null

  constructor(scope: Scope, definition: StoreDefinition) {
    this.#scope = scope
    this.#definition = definition
    this.#store = scope.store(definition.name)
  }

  begin(): void {
    this.#replaced = new Map()
  }

  end(): void {
    this.#replaced = null
  }

  undo(): void {
    for (const [key, value] of this.#replaced!) {
      if (value === undefined) this.#store.delete(key)
      else this.#store.put(key, value)
    }
    if (this.#replaced!.size > 0) for (const forget of this.#caches) forget()
  }

  onUndo(forget: () => void): void {
    this.#caches.push(forget)
  }

  get(key: StoreKey): unknown {
    return this.#replaced === null ? this.#store.get(key) : copyValue(this.#store.get(key))
  }

  range(range: StoreRange): [StoreKey, unknown][] {
    const entries = this.#store.range(range)
    return this.#replaced === null ? entries : entries.map(([key, value]) => [key, copyValue(value)])
  }

  put(key: StoreKey, value: unknown): void {
    if (this.#replaced !== null) this.#scope.checkStorable(this.#definition, [key, value])
    this.#remember(key)
    this.#store.put(key, value)
  }

  delete(key: StoreKey): void {
    this.#remember(key)
    this.#store.delete(key)
  }

  takeChanges(): Change[] {
    return this.#store.takeChanges()
  }

  #remember(key: StoreKey): void {
    if (this.#replaced?.has(key) === false) this.#replaced.set(key, this.#store.get(key))
  }
}
