/**
 * Parses the result line of a third-party test program: the client that it used, the numbers of produced and consumed
 * records, and any failures. Pure.
 */

export interface ClientResult {
  readonly client: string
  readonly version: string
  readonly produced: number
  readonly consumed: number
  /** The number of records that group members consumed, by group protocol. */
  readonly groups: Readonly<Record<string, number>>
  readonly ok: boolean
  readonly error: string
}

/**
 * Parses the last JSON line, because some clients also log to standard output. Throws if there is no such line, or if
 * the line is not a result.
 */
export function parseResult(output: string): ClientResult {
  const line = output.split('\n').findLast((text) => text.startsWith('{'))
  if (line === undefined) throw new Error(`The program printed no result line:\n${output}`)
  const value = JSON.parse(line) as Partial<ClientResult>
  const { client, version, produced, consumed, groups, ok, error = '' } = value
  if (typeof client !== 'string' || typeof version !== 'string' || typeof ok !== 'boolean') throw unreadable(line)
  if (!Number.isSafeInteger(produced) || !Number.isSafeInteger(consumed)) throw unreadable(line)
  if (!Object.values(groups ?? { none: NaN }).every(Number.isSafeInteger)) throw unreadable(line)
  return { client, version, produced: produced!, consumed: consumed!, groups: groups!, ok, error }
}

function unreadable(line: string): Error {
  return new Error(`Cannot parse the result line: ${line}`)
}
