/**
 * The messages between a broker process (broker-main.ts) and its supervisor (supervisor.ts). All of them are plain JSON
 * data.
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

/** The message that a broker sends once it is serving. */
export interface BrokerReady {
  /** The advertised HOST:PORT. */
  readonly bootstrap: string
  readonly port: number
  readonly httpPort: number | null
  readonly ignoredSettings: readonly IgnoredKey[]
}

export interface StartBroker {
  readonly type: 'start'
  /** The broker's name in log messages. */
  readonly name: string
  readonly options: StartOptions
  readonly log: LogSettings
  /** The services that the broker's process hosts. */
  readonly serviceNames: readonly string[]
  /** Whether the broker uses the supervisor's metadata store. */
  readonly sharesStore: boolean
  /** The number of brokers that share the memory of the container or machine. */
  readonly brokers: number
  /** Present on a host with `brokers.per.host`. */
  readonly role?: HostRole | undefined
}

export interface HostRole {
  /** Whether the broker's HTTP endpoint answers for the whole host. */
  readonly isFirst: boolean
  /** Whether the broker leaves the cluster once it has been drained. */
  readonly isRetiring: boolean
}

/** A part of the body of an HTTP page. The last part has the status. */
export interface PagePart {
  readonly path: string
  readonly text: string
  readonly status?: number
}

export type ToBroker =
  | StartBroker
  | { readonly type: 'stop' }
  | { readonly type: 'store'; readonly reply: StoreReply }
  /** A liveness check. The broker responds with an `alive` message. */
  | { readonly type: 'ping' }
  /** Requests traffic statistics. The broker responds with a `traffic` message. */
  | { readonly type: 'count' }
  /** The total traffic of all brokers, in response to `count-all`. */
  | { readonly type: 'all-traffic'; readonly traffic: Traffic }
  /** Requests one of the broker's own pages. The broker responds with `page` messages. */
  | { readonly type: 'page-wanted'; readonly path: string }
  /** The combined page of all brokers, in response to `host-page-wanted`. */
  | { readonly type: 'host-page'; readonly part: PagePart }

export type FromBroker =
  | { readonly type: 'ready'; readonly ready: BrokerReady }
  /** The cluster is on hold, so the broker is not ready before a recovery. */
  | { readonly type: 'on-hold' }
  /** The broker's dynamic listener settings. Sent before `ready`, and after each change. */
  | { readonly type: 'listener-settings'; readonly settings: readonly (readonly [name: string, value: string])[] }
  | { readonly type: 'store'; readonly question: StoreRequest }
  /** The response to `ping`. `isDebugged` is true if a debugger may pause this process at any time. */
  | { readonly type: 'alive'; readonly isDebugged: boolean }
  | { readonly type: 'traffic'; readonly traffic: Traffic }
  | { readonly type: 'count-all' }
  | { readonly type: 'page'; readonly part: PagePart }
  | { readonly type: 'host-page-wanted'; readonly path: string }
  /** The broker has left the cluster, and must not be restarted. */
  | { readonly type: 'retired' }
  /**
   * The last message of a broker process. `why` explains the failure, and is null if the broker was stopped on request.
   */
  | { readonly type: 'ended'; readonly why: Explanation | null }
