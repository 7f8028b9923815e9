/**
 * The types for benchmarked brokers. A contestant is a broker implementation as its users run it, with settings that give its topics equal
 * durability. A live broker is one of its processes. Rows use the Kafka protocol for all of them.
 */

import type { BlockingDisk } from '@ottla/base/disk'
import type { Clock, Timers } from '@ottla/base/time'
import type { LoopReading } from '../loop-delay.ts'

/** `earlier`: another version of Ottla. */
export type ContestantName = 'ottla' | 'earlier' | 'kafka'

export interface BenchPorts {
  readonly clock: Clock
  readonly timers: Timers
  readonly disk: BlockingDisk
}

/**
 * What acks=all guarantees: `synced` means that the record is on the disk, `cached` that the operating system has it.
 * Settings of the row's topic make this equal for all contestants.
 */
export type Durability = 'cached' | 'synced'

export interface Contestant {
  readonly name: ContestantName
  /** Version and runtime, for the report. Rejects with CommandError if the contestant cannot run on this machine. */
  describe(): Promise<string>
  /** Settings that differ from the defaults, for the report. */
  readonly settings: readonly string[]
  /** Settings of the rows' topics, besides those of all contestants. */
  readonly topicConfigs: Readonly<Record<Durability, Readonly<Record<string, string>>>>
  /** How long a new process is loaded before it is measured, in seconds. */
  readonly warmUpSeconds: { readonly full: number; readonly quick: number }
  /** Resolves when the broker serves. Rejects with CommandError. */
  start(options: StartOptions): Promise<LiveBroker>
}

export interface StartOptions extends BenchPorts {
  /** May exist already. Removed at the end. */
  readonly dataDirectory: string
  /** Keeps the data at the end, for another process. */
  readonly keepsData?: boolean
  /** Whether `loopReading` is needed. Default: true. False for measured starts, which it would slow down. */
  readonly watchesLoop?: boolean
}

export interface LiveBroker extends AsyncDisposable {
  readonly pid: number
  /** HOST:PORT */
  readonly bootstrap: string
  /** Time from the start of the process until it served. */
  readonly readyMs: number
  /** The directory with the directories of the partitions. */
  readonly logDirectory: string
  /** How the broker exited, with the tail of its output. Null while it runs. */
  readonly obituary: string | null
  /** Sends a signal: SIGSTOP or SIGCONT. */
  signal(name: NodeJS.Signals): void
  /** The delays of its event loop so far; null if it has no event loop or does not report them. */
  loopReading(): Promise<LoopReading | null>
}
