/** Explains why a broker could not start or continue, and chooses the exit code of its process. */
import { TextDecodingError } from '@ottla/base'
import { DiskError } from '@ottla/base/disk'
import { NetworkError } from '@ottla/base/network'
import { DuplicateBrokerError, LogDirectoryError, UnregisteredBrokerError } from '@ottla/broker/start-errors'
import { ConfigError } from '@ottla/config'
import { DocumentError, StoreBroken, StoreUnavailable, UnsupportedFeatureError } from '@ottla/metadata'

export interface Explanation {
  readonly text: string
  /** 2 for an invalid configuration, otherwise 1. */
  readonly exitCode: number
}

/** Errors that an operator can fix. Their message is shown without the stack trace. */
const EXPECTED = [
  ...[ConfigError, LogDirectoryError, NetworkError, DiskError, TextDecodingError, StoreUnavailable, StoreBroken],
  ...[DocumentError, UnsupportedFeatureError, DuplicateBrokerError, UnregisteredBrokerError],
]

/** Thrown if a broker process exits before the broker was ready. */
export class BrokerProcessError extends Error {
  override readonly name = 'BrokerProcessError'
  readonly explanation: Explanation
  constructor(explanation: Explanation) {
    super(explanation.text)
    this.explanation = explanation
  }
}

export function explained(error: unknown): Explanation {
  if (error instanceof BrokerProcessError) return error.explanation
  const isExpected = EXPECTED.some((kind) => error instanceof kind)
  const text = String(isExpected ? (error as Error).message : (error as Error).stack)
  if (error instanceof NetworkError && error.code === 'EADDRINUSE') {
    return { text: `${text}. Stop the process that uses this port, or choose another port.`, exitCode: 1 }
  }
  return { text, exitCode: error instanceof ConfigError ? 2 : 1 }
}
