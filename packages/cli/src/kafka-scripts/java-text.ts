/** Formats errors, numbers and tables as Kafka's scripts do, for the shell scripts that search their output. */
import { errorMessageOf, printable } from '@ottla/base'
import { type ErrorName, ProtocolError } from '@ottla/protocol'

/** The exceptions that are not named like their error code. */
const EXCEPTIONS: Partial<Record<ErrorName, string>> = {
  TOPIC_ALREADY_EXISTS: 'TopicExists',
  NON_EMPTY_GROUP: 'GroupNotEmpty',
  INVALID_CONFIG: 'InvalidConfiguration',
  REQUEST_TIMED_OUT: 'Timeout',
  MESSAGE_TOO_LARGE: 'RecordTooLarge',
}

/** Returns the broker's own message, without what the client has added. */
export function reasonOf(error: unknown): string {
  const message = printable(errorMessageOf(error), { lines: true })
  return error instanceof ProtocolError ? message.replace(/^Cannot .*?: (.*) \([A-Z_]+\)$/s, '$1') : message
}

export function exceptionText(error: unknown): string {
  if (!(error instanceof ProtocolError)) return reasonOf(error)
  const words = error.error.replace(/_(FAILED|EXCEPTION|ERROR)$/, '').split('_')
  const name = EXCEPTIONS[error.error] ?? words.map((word) => word[0] + word.slice(1).toLowerCase()).join('')
  return `org.apache.kafka.common.errors.${name}Exception: ${reasonOf(error)}`
}

/** Formats a number as Java's `Double.toString` does. */
export function doubleText(value: number): string {
  const text = value >= 1e7 ? value.toExponential().replace('e+', 'E') : String(value)
  return text.replace(/^\d+(?=E|$)/, '$&.0')
}

/** `columns` has the title and the minimum width of each column. A column of width 0 is not padded. */
export function columnsText(columns: Readonly<Record<string, number>>, rows: readonly (readonly unknown[])[]): string {
  const lines = [Object.keys(columns), ...rows.map((row) => row.map((cell) => printable(String(cell ?? '-'))))]
  const widths = Object.values(columns).map(
    (least, at) => least && lines.reduce((width, line) => Math.max(width, line[at]!.length), least),
  )
  return linesText(lines.map((line) => line.map((cell, at) => cell.padEnd(widths[at]!)).join(' ')))
}

export function linesText(lines: readonly string[]): string {
  return lines.map((line) => `${line}\n`).join('')
}
