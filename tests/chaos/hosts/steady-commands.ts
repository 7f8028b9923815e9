/**
 * The protocol between a trial and its continuous clients (steady-….ts, steady_….py). Clients take arguments and report
 * on standard output. A client stops producing when its standard input ends.
 */
import { readFileSync } from 'node:fs'
import { systemClock, systemTimers } from '@ottla/base/time'

/**
 * Each producer numbers the records of a partition from 0; a record's value is its number. All times are wall-clock
 * times.
 */
export type SteadyReport =
  | { readonly acked: readonly [partition: number, offset: number, number: number]; readonly atMs: number }
  | { readonly read: readonly [partition: number, offset: number, number: number]; readonly atMs: number }
  | { readonly failed: string }
  /** Every produced record has been acknowledged or has failed. */
  | { readonly finished: true }

/**
 * The interval between the records of a partition: short enough that some records are always in flight, and long enough
 * for a small machine. The variable STEADY_ROUND_MS replaces it.
 */
export const ROUND_MS = Number(process.env['STEADY_ROUND_MS'] ?? 20)
/** The maximum number of in-flight records per partition, so that a blocked client stops producing. */
export const UNDER_WAY_MAX = 200

export interface SteadyArguments {
  readonly bootstrap: string
  readonly topic: string
  readonly partitions: readonly number[]
  /** The credentials for a cluster with TLS, and perhaps SASL. */
  readonly credentials: SteadyCredentials | Pick<SteadyCredentials, 'ca'> | null
}

/** A client's credentials, which are stored in a JSON file. */
export interface SteadyCredentials {
  /** The trusted certificates, in PEM form. */
  readonly ca: string
  readonly mechanism: 'SCRAM-SHA-256'
  readonly username: string
  readonly password: string
}

export function steadyArguments(): SteadyArguments {
  const [bootstrap = '', topic = '', count = '', credentialsPath] = process.argv.slice(2)
  const partitions = Array.from({ length: Number(count) }, (_, i) => i)
  return {
    bootstrap,
    topic,
    partitions,
    credentials: credentialsPath ? JSON.parse(readFileSync(credentialsPath, 'utf8')) : null,
  }
}

export function printReport(report: SteadyReport): void {
  process.stdout.write(`${JSON.stringify(report)}\n`)
}

export function printAcked(partition: number, offset: number, number: number): void {
  printReport({ acked: [partition, offset, number], atMs: systemClock.wallMs() })
}

/** Returns a signal that aborts when standard input ends. */
export function endOfInput(): AbortSignal {
  const over = new AbortController()
  process.stdin.on('end', () => over.abort())
  process.stdin.resume()
  return over.signal
}

/** Sleeps until the next round is due, unless the last round overran. */
export async function nextRound(startMs: number): Promise<void> {
  await systemTimers.sleep(Math.max(0, startMs + ROUND_MS - systemClock.monotonicMs()))
}
