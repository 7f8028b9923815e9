/**
 * The Logger that writes lines to standard error, as JSON or as human-readable text. Writes are synchronous, so that
 * the last lines before a crash are not lost.
 *
 * Messages and fields may contain names that clients have sent. Strings are therefore truncated and control characters
 * escaped, so that no client can forge a log line or fill the disk.
 */

import { isInstallationReplaced, RESTART_ADVICE } from '../installation.ts'
import { fs, util } from '../node-modules.ts'
import { printable, shortened } from '../printable.ts'
import { isError } from '../realms.ts'
import type { Clock } from '../time/clock.ts'
import { type LogLevel, LogLevels } from './log-levels.ts'
import type { LogFields, Logger } from './logger.ts'

export interface NodeLoggerOptions {
  readonly clock: Clock
  /** The lowest level that is written, until `levels` is changed. */
  readonly level: LogLevel
  readonly format: 'json' | 'human'
  /** Receives a whole line, including the newline. Default: writes to standard error. */
  readonly write?: (line: string) => void
}

/** The maximum length of a message or string field, and the maximum length of an error with its stack trace. */
const TEXT_LENGTH_MAX = 1000
const ERROR_LENGTH_MAX = 10_000

const RANKS = { debug: 0, info: 1, warn: 2, error: 3 }

export class NodeLogger implements Logger {
  readonly #options: Required<NodeLoggerOptions>
  readonly #fields: LogFields
  #levels: LogLevels

  constructor(options: NodeLoggerOptions, fields: LogFields = {}) {
    this.#options = { write: lineWriter((bytes, start) => fs.writeSync(2, bytes, start)), ...options }
    this.#fields = fields
    this.#levels = new LogLevels(options.level)
  }

  get levels(): LogLevels {
    return this.#levels
  }

  debug(message: string, fields?: LogFields): void {
    this.#log('debug', message, fields)
  }

  info(message: string, fields?: LogFields): void {
    this.#log('info', message, fields)
  }

  warn(message: string, fields?: LogFields): void {
    this.#log('warn', message, fields)
  }

  error(message: string, fields?: LogFields): void {
    this.#log('error', message, fields)
  }

  child(fields: LogFields): Logger {
    const child = new NodeLogger(this.#options, { ...this.#fields, ...fields })
    child.#levels = this.#levels
    return child
  }

  #log(level: LogLevel, given: string, fields?: LogFields): void {
    const { clock, format, write } = this.#options
    const threshold = this.#levels.thresholdOf(fields?.event)
    if (RANKS[level] < RANKS[threshold]) return
    // After an installation, any handler, thread or child process may fail to start, and the failure's own advice would
    // mislead.
    const isFailure = level === 'error' || (level === 'warn' && fields?.['error'] !== undefined)
    const message = isFailure && isInstallationReplaced() ? `${RESTART_ADVICE}. ${given}` : given
    const time = new Date(clock.wallMs()).toISOString()
    const all = { ...this.#fields, ...fields }
    // Omit stack traces at info level, because they would make a routine entry look like a failure.
    const isBrief = level === 'info' && threshold === 'info'
    if (format === 'json') write(jsonLine(time, level, message, isBrief ? withBriefErrors(all, errorSummary) : all))
    else write(humanLine(time, level, message, isBrief ? withBriefErrors(all, (error) => error.message) : all))
  }
}

function withBriefErrors(fields: LogFields, brief: (error: Error) => unknown): LogFields {
  const entries = Object.entries(fields)
  if (!entries.some(([, value]) => isError(value))) return fields
  return Object.fromEntries(entries.map(([name, value]) => [name, isError(value) ? brief(value) : value]))
}

function errorSummary({ name, message }: Error): { name: string; message: string } {
  return { name, message }
}

function jsonLine(time: string, level: LogLevel, message: string, fields: LogFields): string {
  try {
    return `${JSON.stringify({ time, level, message, ...fields }, plainValue)}\n`
  } catch {
    // Write the line even if a field has a circular reference or a getter that throws.
    return `${JSON.stringify({ time, level, message, fields: util.inspect(fields, { depth: 3 }) }, plainValue)}\n`
  }
}

/** Converts bigints and errors, which JSON cannot represent. */
function plainValue(name: string, value: unknown): unknown {
  if (typeof value === 'string') return shortened(value, name === 'stack' ? ERROR_LENGTH_MAX : TEXT_LENGTH_MAX)
  if (typeof value === 'bigint') return value.toString()
  if (!isError(value)) return value
  return { ...value, name: value.name, message: value.message, stack: value.stack, cause: value.cause }
}

function humanLine(time: string, level: LogLevel, message: string, fields: LogFields): string {
  const texts = Object.entries(fields).map(([name, value]) => (isError(value) ? '' : ` ${name}=${text(value)}`))
  const errors = Object.values(fields).map((value) => (isError(value) ? indented(value) : ''))
  return `${time} ${level.toUpperCase().padEnd(5)} ${text(message)}${texts.join('')}${errors.join('')}\n`
}

function text(value: unknown): string {
  const whole = typeof value === 'string' ? value : util.inspect(value, { breakLength: Infinity, depth: 3 })
  return printable(shortened(whole, TEXT_LENGTH_MAX))
}

/** Indents every line of the error, so that no part of its message can be mistaken for a separate log entry. */
function indented(error: Error): string {
  const lines = printable(shortened(util.inspect(error), ERROR_LENGTH_MAX), { lines: true })
  return `\n${lines}`.replaceAll('\n', '\n  ')
}

/**
 * Drops or truncates a line if standard error is a full or closed pipe, so that the broker keeps running. `write`
 * writes bytes from `start` on, returns the number written, and throws if it can write none.
 */
export function lineWriter(write: (bytes: Uint8Array, start: number) => number): (line: string) => void {
  let isTruncated = false
  return (line) => {
    const bytes = Buffer.from(isTruncated ? `\n${line}` : line)
    let done = 0
    try {
      while (done < bytes.length) done += write(bytes, done)
      isTruncated = false
    } catch {
      // The write failed with EAGAIN or EPIPE. The error is dropped, because there is nowhere else to report it.
      isTruncated ||= done > 0
    }
  }
}
