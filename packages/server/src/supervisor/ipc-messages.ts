/**
 * What a broker in a process of its own (broker-main.ts) and the process that started it (supervisor.ts) say to each
 * other. All of it is plain data, as JSON.
 */

import type { LogLevel } from '@ottla/base/logging'
import type { StartOptions } from '@ottla/broker/options'
import type { IgnoredKey } from '@ottla/config'
import type { StoreReply, StoreRequest } from '@ottla/metadata/shared'
import type { Traffic } from '@ottla/service/host'
import type { Explanation } from '../start-errors.ts'

export interface LogSettings {
  readonly level: LogLevel
  readonly format: 'json' | 'human'
}

/** What a broker tells when it serves. */
export interface BrokerReady {
  /** HOST:PORT, as clients are told it. */
  readonly bootstrap: string
  readonly port: number
  readonly httpPort: number | null
  readonly ignoredSettings: readonly IgnoredKey[]
}

export interface StartBroker {
  readonly type: 'start'
  /** For the log. */
  readonly name: string
  readonly options: StartOptions
  readonly log: LogSettings
  /** The services that the broker's process hosts. */
  readonly serviceNames: readonly string[]
  /** Whether the metadata store is that of the process that started the broker. */
  readonly sharesStore: boolean
  /** How many brokers share the memory of the container or machine. */
  readonly brokers: number
}

export type ToBroker =
  | StartBroker
  | { readonly type: 'stop' }
  | { readonly type: 'store'; readonly reply: StoreReply }
  /** Answer with `alive`. */
  | { readonly type: 'ping' }
  /** Answer with `traffic`. */
  | { readonly type: 'count' }
  /** That of all brokers, after `count-all`. */
  | { readonly type: 'all-traffic'; readonly traffic: Traffic }

export type FromBroker =
  | { readonly type: 'ready'; readonly ready: BrokerReady }
  | { readonly type: 'store'; readonly question: StoreRequest }
  /** `isDebugged`: a debugger may stop this process at any time. */
  | { readonly type: 'alive'; readonly isDebugged: boolean }
  | { readonly type: 'traffic'; readonly traffic: Traffic }
  | { readonly type: 'count-all' }
  /** The last message. Null: the broker was stopped. */
  | { readonly type: 'ended'; readonly why: Explanation | null }
