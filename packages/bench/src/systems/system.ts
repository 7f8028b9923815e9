/**
 * The types of the brokers under test. A system is a broker as its users install it, and a live broker is a running
 * process of it.
 */

/** What `acks=all` guarantees: whatever the system does by default, an fsync, or only the page cache. */
export type Durability = 'default' | 'synced' | 'cached'

export type Settings = Readonly<Record<string, string>>

export interface StartOptions {
  /** The data directory, which may already exist. It is removed when the broker stops. Default: a new one. */
  readonly directory?: string
  /** Whether to keep the data for another process. */
  readonly keepsData?: boolean
  /** Whether the broker also has a TLS listener, and serves its metrics. */
  readonly isComplete?: boolean
  /** The number of brokers, each in a process of its own. Default: 1. */
  readonly brokers?: number
  /** Whether the brokers connect to each other through the TLS listener. It needs `isComplete`. */
  readonly replicatesOverTls?: boolean
  /** Further settings of each broker. */
  readonly settings?: Settings
}

export interface System {
  readonly name: string
  /** The topic settings that give each durability. */
  readonly topicSettings: Readonly<Record<Durability, Settings>>
  install(): Promise<unknown>
  /** Resolves when the broker lists itself in a Metadata response. */
  start(options?: StartOptions): Promise<LiveBroker>
}

export interface LiveBroker extends AsyncDisposable {
  readonly system: System
  /** The process id of each broker. */
  readonly pids: readonly number[]
  /** HOST:PORT of each broker, in the order of their ids, separated by commas. */
  readonly bootstrap: string
  /** HOST:PORT of the first broker's TLS listener; null without one. */
  readonly tlsAddress: string | null
  /** The URL of Ottla's metrics and console; null without them. */
  readonly httpUrl: string | null
  /** The time from the start of the process until it served requests. */
  readonly readyMs: number
  /** The directory that contains the partition directories; for several brokers, one that contains those of all. */
  readonly logDirectory: string
  /** The tail of the broker's output if it has exited, or has reported a slow disk; otherwise null. */
  failureOutput(): string | null
  /** Pauses or resumes a single broker. */
  signal(name: 'SIGSTOP' | 'SIGCONT'): void
}

/** Throws if the broker has exited, or has reported a slow disk. */
export function checkBroker(broker: LiveBroker): void {
  const output = broker.failureOutput()
  if (output !== null) throw new Error(`The broker has failed. ${output}`)
}

/** The settings in which every broker differs from its defaults. */
export const COMMON_SETTINGS: Settings = {
  // Otherwise the kernel would write back the dirty pages of a deleted topic during the next round.
  'log.segment.delete.delay.ms': '100',
  // Otherwise each round of the consumer test would first wait for 3 s.
  'group.initial.rebalance.delay.ms': '0',
}
