/**
 * A polyfill of AsyncDisposableStack for Node 22. Later versions of Node use the built-in class. In the built package,
 * the code imports this file instead of using the global class (packages/ottla/build-plugins.ts). Remove it when Ottla
 * no longer supports Node 22.
 */
type Disposal = () => PromiseLike<void> | void

class Stack implements globalThis.AsyncDisposableStack {
  readonly [Symbol.toStringTag] = 'AsyncDisposableStack'
  #disposals: Disposal[] | null = []

  get disposed(): boolean {
    return this.#disposals === null
  }

  use<T extends AsyncDisposable | Disposable | null | undefined>(value: T): T {
    if (value === null || value === undefined) return value
    const dispose = Symbol.asyncDispose in value ? value[Symbol.asyncDispose] : value[Symbol.dispose]
    if (typeof dispose !== 'function') throw new TypeError('The value is not disposable')
    this.defer(() => dispose.call(value))
    return value
  }

  adopt<T>(value: T, onDisposeAsync: (value: T) => PromiseLike<void> | void): T {
    this.defer(() => onDisposeAsync(value))
    return value
  }

  defer(onDisposeAsync: Disposal): void {
    if (this.#disposals === null) throw new ReferenceError('The stack is already disposed')
    this.#disposals.push(onDisposeAsync)
  }

  move(): Stack {
    if (this.#disposals === null) throw new ReferenceError('The stack is already disposed')
    const moved = new Stack()
    moved.#disposals = this.#disposals
    this.#disposals = null
    return moved
  }

  /**
   * Disposes the resources sequentially, in reverse order. An error does not stop the disposal of the remaining
   * resources.
   */
  async disposeAsync(): Promise<void> {
    const disposals = this.#disposals ?? []
    this.#disposals = null
    const errors: unknown[] = []
    for (const dispose of disposals.reverse()) {
      try {
        await dispose()
      } catch (error) {
        errors.push(error)
      }
    }
    if (errors.length > 0) throw errors.reduce(suppressing)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.disposeAsync()
  }
}

/** Builds an error like SuppressedError, which Node 22 also lacks. */
function suppressing(suppressed: unknown, error: unknown): Error {
  const both = new Error('An error was suppressed during disposal')
  return Object.assign(both, { name: 'SuppressedError', error, suppressed })
}

export { Stack as PlainAsyncDisposableStack }
// biome-ignore lint/nursery/noJsRestrictedProperties: Node's own class is used where it exists.
export const AsyncDisposableStack = globalThis.AsyncDisposableStack ?? Stack
