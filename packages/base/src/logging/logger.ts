/**
 * The logging interface. node-logger.ts writes lines to standard error, and memory-logger.ts collects them for tests.
 */
import type { LogLevels } from './log-levels.ts'

export interface Logger {
  /** The levels that this logger shares with its children. Absent if they cannot be changed. */
  readonly levels?: LogLevels | undefined
  debug(message: string, fields?: LogFields): void
  info(message: string, fields?: LogFields): void
  warn(message: string, fields?: LogFields): void
  error(message: string, fields?: LogFields): void
  /** Returns a child logger that adds the given fields to every log entry. */
  child(fields: LogFields): Logger
}

/** Discards everything. */
export const SILENT_LOGGER: Logger = { debug() {}, info() {}, warn() {}, error() {}, child: () => SILENT_LOGGER }

/**
 * Structured log fields. For an Error, the message is always logged, and the stack and causes are logged at level
 * `warn` and above.
 */
export type LogFields = { readonly [name: string]: unknown }
