/**
 * Scans the brokers' log messages to count events, and reports messages that contain a programming error as anomalies.
 */
import { AssertionError } from '@ottla/base'
import type { LogLine } from '@ottla/base/testing/memory-logger.ts'
import { HANGING_ABORTED, LOST_MARKER } from '@ottla/broker/testing/internals.ts'
import type { SimulatedCluster } from '../cluster.ts'
import type { EventName, Events } from './events.ts'

const COUNTED: ReadonlyMap<string, EventName> = new Map([
  [
    'A partition is offline on this broker because its log has failed. Check the disk; the log is reopened when the disk and its files are available',
    'log offline',
  ],
  ['A partition is online again', 'log online again'],
  ['Compacted a log', 'compaction'],
  ['Deleted segments due to retention.bytes', 'retention'],
])

/** Error types that indicate a bug. */
const MISTAKES = [AssertionError, TypeError, ReferenceError, SyntaxError]

export class LogLines {
  readonly #cluster: SimulatedCluster
  readonly #events: Events
  readonly #anomalies: string[]
  readonly #strictTopics: readonly string[]
  readonly #read = new Map<number, number>()

  constructor(
    cluster: SimulatedCluster,
    options: { events: Events; anomalies: string[]; strictTopics: readonly string[] },
  ) {
    this.#strictTopics = options.strictTopics
    this.#cluster = cluster
    this.#events = options.events
    this.#anomalies = options.anomalies
  }

  inspect(): void {
    for (const id of this.#cluster.ids) {
      const { lines } = this.#cluster.logger(id)
      for (let at = this.#read.get(id) ?? 0; at < lines.length; at++) this.#inspectLine(id, lines[at]!)
      this.#read.set(id, lines.length)
    }
  }

  #inspectLine(id: number, line: LogLine): void {
    const event = COUNTED.get(line.message)
    if (event !== undefined) this.#events.count(event)
    const { recordsRead = 0, recordsKept = 0 } = line.fields as { recordsRead?: number; recordsKept?: number }
    // The topic's readers run throughout the simulation, so this compaction ran concurrently with reads.
    if (event === 'compaction' && recordsKept < recordsRead) this.#events.count('compaction under read')
    // A lost marker is always an anomaly: topics with transactions never have unclean elections, and markers are
    // durable even with `write.caching`.
    if (line.message === LOST_MARKER || line.message === HANGING_ABORTED)
      this.#anomalies.push(`lost marker: broker ${id}: ${JSON.stringify(line.fields)}`)
    const { topic, partition, path } = line.fields
    // A corrupt base offset or leader epoch looks like a divergence, so a follower saves records that its leader still
    // has.
    const isStrict =
      this.#strictTopics.includes(String(topic)) && !this.#cluster.corruptHeaders.has(`${topic}-${partition}`)
    if (isStrict && String(path).includes('/committed/')) {
      this.#anomalies.push(`lost: broker ${id} reports that its leader lacks the committed records in ${path}`)
    }
    const mistake = mistakeIn(line)
    if (mistake !== null) this.#anomalies.push(`mistake: broker ${id}: ${mistake}`)
  }
}

export function mistakeIn({ message, fields }: LogLine): string | null {
  for (let error = fields['error']; error instanceof Error; error = error.cause) {
    if (MISTAKES.some((kind) => error instanceof kind)) return `${message}: ${error.stack}`
  }
  return null
}
