/**
 * Indicates a bug in Ottla itself, never a fault of a client or another broker. CONTRIBUTING.md lists the kinds of
 * errors.
 */
export class AssertionError extends Error {
  override readonly name = 'AssertionError'
}

/** Throws AssertionError if an internal invariant is violated. Assertions are enabled in production too. */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new AssertionError(message)
}

/**
 * Call this in the default branch of a switch over a union. If a member is added to the union, the type checker reports
 * the call.
 */
export function unreachable(value: never): never {
  throw new AssertionError(`Unreachable: ${JSON.stringify(value)}`)
}
