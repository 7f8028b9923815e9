/**
 * Owns the lines between a trial and its clients that produce and read all the time (steady-….ts, steady_….py): what they
 * tell on standard output. They get arguments, and the end of their input, which means: make no new records.
 */
import { readFileSync } from 'node:fs'
import { systemClock, systemTimers } from '@ottla/base/time'

/** Each producer numbers the records of a partition from 0 on; a record's value is its number. Times are the wall clock's. */
export type SteadyTold =
  | { readonly acked: readonly [partition: number, offset: number, number: number]; readonly atMs: number }
  | { readonly read: readonly [partition: number, offset: number, number: number]; readonly atMs: number }
  | { readonly failed: string }
  /** Every record that was made has its outcome. */
  | { readonly finished: true }

/** One record for each partition in so many ms: enough that some are always under way, little enough for a small machine. */
export const ROUND_MS = 20
/** Made and without an outcome, for each partition; so a client that cannot go on rests. */
export const UNDER_WAY_MAX = 200

export interface SteadyArguments {
  readonly bootstrap: string
  readonly topic: string
  readonly partitions: readonly number[]
  /** For a cluster with TLS and a login. */
  readonly login: SteadyLogin | null
}

/** A file has it as JSON. */
export interface SteadyLogin {
  /** The trusted certificates, in PEM form. */
  readonly ca: string
  readonly mechanism: 'SCRAM-SHA-256'
  readonly username: string
  readonly password: string
}

export function steadyArguments(): SteadyArguments {
  const [bootstrap = '', topic = '', count = '', login] = process.argv.slice(2)
  const partitions = Array.from({ length: Number(count) }, (_, i) => i)
  return { bootstrap, topic, partitions, login: login ? JSON.parse(readFileSync(login, 'utf8')) : null }
}

export function tellSteady(told: SteadyTold): void {
  process.stdout.write(`${JSON.stringify(told)}\n`)
}

export function tellAcked(partition: number, offset: number, number: number): void {
  tellSteady({ acked: [partition, offset, number], atMs: systemClock.wallMs() })
}

/** Aborts with the end of input. */
export function endOfInput(): AbortSignal {
  const over = new AbortController()
  process.stdin.on('end', () => over.abort())
  process.stdin.resume()
  return over.signal
}

/** Rests until the next round is due; not at all where the last one took longer. */
export async function nextRound(startMs: number): Promise<void> {
  await systemTimers.sleep(Math.max(0, startMs + ROUND_MS - systemClock.monotonicMs()))
}
