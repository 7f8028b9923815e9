/** Creates the errors that several APIs share, and converts errors to the fields of a response. */
import { type ErrorName, errorCode, errorMessage, ProtocolError } from '@ottla/protocol'

export interface ErrorFields {
  readonly errorCode: number
  readonly errorMessage: string | null
}

/** Returns the error code and message for an outcome. As in Kafka, the message is null on success. */
export function errorFields(outcome: unknown): ErrorFields {
  if (!(outcome instanceof ProtocolError)) return { errorCode: errorCode('NONE'), errorMessage: null }
  return { errorCode: outcome.code, errorMessage: outcome.message }
}

/** Like `errorFields`, with the error's default message. */
export function namedErrorFields(error: ErrorName): ErrorFields {
  return { errorCode: errorCode(error), errorMessage: error === 'NONE' ? null : errorMessage(error) }
}

export function invalidRequest(message: string): ProtocolError {
  return new ProtocolError('INVALID_REQUEST', message)
}

/** Returns a caught error that belongs in the response. Rethrows any other error, for the dispatcher to log. */
export function protocolErrorOf(error: unknown): ProtocolError {
  if (error instanceof ProtocolError) return error
  throw error
}

/** The keys that occur more than once among the items. */
export function duplicates<Item>(items: readonly Item[], keyOf: (item: Item) => string): ReadonlySet<string> {
  const counts = Map.groupBy(items, keyOf)
  return new Set([...counts].filter(([, same]) => same.length > 1).map(([key]) => key))
}
