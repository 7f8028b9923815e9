/** Runs librdkafka's producers during one operation, and compares what they have sent with what the topic holds. */
import { join } from 'node:path'
import { Child } from '../../support/child.ts'
import { PYTHON } from '../../support/processes.ts'

/** None of them is idempotent. Even with `retries=0`, librdkafka resends a batch after NOT_LEADER_OR_FOLLOWER, but it reports other errors. */
const PRODUCERS = {
  'acks=all': { acks: 'all' },
  'acks=all, retries=0': { acks: 'all', retries: 0 },
  'acks=1': { acks: 1 },
  'acks=0': { acks: 0 },
}

export interface Target {
  /** The address of a TLS listener. */
  readonly bootstrap: string
  readonly ca: string
  readonly topic: string
  readonly partitions: number
}

export interface Report {
  readonly sent: number
  /** The numbers of the records whose delivery report has an error. */
  readonly failed: readonly number[]
  /** The errors of the delivery reports and of the error callback. */
  readonly errors: readonly string[]
  /** The longest time until a delivery report. */
  readonly longestMs: number
}

export interface Tally extends Report {
  readonly producer: string
  readonly duplicates: number
  /** The records that are missing although their delivery report had no error. */
  readonly lost: number
}

/** Calls `operate` while the producers are sending. */
export async function produceDuring(target: Target, operate: () => Promise<void>): Promise<Report[]> {
  const { bootstrap, ca, topic, partitions } = target
  const args = [bootstrap, ca, topic, `${partitions}`, JSON.stringify(Object.values(PRODUCERS))]
  const program = join(import.meta.dirname, 'librdkafka_producers.py')
  await using child = new Child([PYTHON, program, ...args], { stdin: 'pipe', stderr: 'inherit' })
  await child.untilPrinted(/\n/)
  await operate()
  child.endInput()
  await child.until('the reports', () => child.output.split('\n').length > 2, { timeoutMs: Infinity })
  return JSON.parse(child.output.split('\n')[1]!) as Report[]
}

export function tallies(reports: readonly Report[], values: readonly string[]): Tally[] {
  return Object.keys(PRODUCERS).map((producer, index) => {
    const report = reports[index]!
    const stored = values.filter((value) => value.startsWith(`${index} `)).map((value) => Number(value.split(' ')[1]))
    const duplicates = stored.length - new Set(stored).size
    return { ...report, producer, duplicates, lost: report.sent - new Set([...stored, ...report.failed]).size }
  })
}
