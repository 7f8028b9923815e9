/**
 * The types for benchmarked brokers. A system under test is a broker implementation as its users run it, with topic settings that make
 * durability comparable across systems. A live broker is a running process of such a system. Workloads access all systems through the Kafka
 * protocol.
 */

import type { BlockingDisk } from '@ottla/base/disk'
import type { Clock, Timers } from '@ottla/base/time'
import type { LoopReading } from '../loop-delay.ts'

/** The names of the brokers under test. `earlier` is an earlier version of Ottla. */
export type SystemName = 'ottla' | 'earlier' | 'kafka'

export interface BenchPorts {
  readonly clock: Clock
  readonly timers: Timers
  readonly disk: BlockingDisk
}

/**
 * What acks=all guarantees: `synced` means that the record is on the disk, `cached` that it is in the page cache.
 * Topic settings give all brokers under test the same guarantee.
 */
export type Durability = 'cached' | 'synced'

export interface SystemUnderTest {
  readonly name: SystemName
  /** Returns the version and runtime, for the report. Rejects with CommandError if the broker cannot run on this machine. */
  describe(): Promise<string>
  /** Settings that differ from the defaults, for the report. */
  readonly settings: readonly string[]
  /** Broker-specific settings for the benchmark topics, in addition to the settings that are common to all brokers. */
  readonly topicConfigs: Readonly<Record<Durability, Readonly<Record<string, string>>>>
  /** The duration of the warm-up load on a new process before it is measured, in seconds. */
  readonly warmUpSeconds: { readonly full: number; readonly quick: number }
  /** Starts the broker, and resolves when it serves requests. Rejects with CommandError. */
  start(options: StartOptions): Promise<LiveBroker>
}

export interface StartOptions extends BenchPorts {
  /** The data directory, which may already exist. It is removed when the broker stops. */
  readonly dataDirectory: string
  /** Whether to keep the data when the broker stops, so that another process can reuse the data. */
  readonly keepsData?: boolean
  /**
   * Whether `loopReading` is needed. Default: true. It is false when startup is measured, because monitoring would slow the startup down.
   */
  readonly watchesLoop?: boolean
}

export interface LiveBroker extends AsyncDisposable {
  readonly pid: number
  /** The bootstrap address, as HOST:PORT. */
  readonly bootstrap: string
  /** The time from the start of the process until it served requests. */
  readonly readyMs: number
  /** The directory that contains the partition directories. */
  readonly logDirectory: string
  /** How the broker exited, with the tail of its output. Null while it runs. */
  readonly obituary: string | null
  /** Sends a signal: SIGSTOP or SIGCONT. */
  signal(name: NodeJS.Signals): void
  /** Returns the broker's event loop delays so far, or null if it has no event loop or does not report delays. */
  loopReading(): Promise<LoopReading | null>
}
