/** The logging interface. node-logger.ts writes lines to standard error, and memory-logger.ts collects them for tests. */
export interface Logger {
  debug(message: string, fields?: LogFields): void
  info(message: string, fields?: LogFields): void
  warn(message: string, fields?: LogFields): void
  error(message: string, fields?: LogFields): void
  /** A logger that adds these fields to each of its lines. */
  child(fields: LogFields): Logger
}

/** A field may be an Error. Its message is always logged, and its stack and causes are logged at level `warn` and above. */
export type LogFields = { readonly [name: string]: unknown }
