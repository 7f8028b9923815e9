/** Adapts the callers that pass a client to unknown-options.ts. */
import { checkNames, type Names } from './unknown-options.ts'

export { NO_OPTIONS, SIGNAL } from './unknown-options.ts'

export type Reporter = object | null

/** Does nothing, because `checkOptions` rejects every unknown name. */
export function warnOfOptions(_client: unknown, _of: string, _options: unknown): void {}

export function warnOfUnknown(_client: unknown, of: string, given: { options: unknown; known: Names }): void {
  checkNames(of, given.options, given.known)
}

export function warnOfOption(
  client: { readonly events: { warn(code: string, message: string): void } },
  { of, name, advice }: { of: string; name: string; advice: () => string },
): void {
  if (name === 'sessionTimeoutMs') client.events.warn('OTTLA_SESSION_TIMEOUT', `${of} ignores "${name}": ${advice()}`)
  else if (name !== 'autoCreateTopics') throw new TypeError(`Invalid ${name} of ${of}: ${advice()}`)
}
