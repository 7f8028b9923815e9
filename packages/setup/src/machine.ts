/** The ports of `ottla setup`: the machine on which it runs, and the command that installs a host. */
import type { HttpClient } from '@ottla/base/http'
import type { Clock, Timers } from '@ottla/base/time'
import type { ClientTls } from '@ottla/base/tls'
import type { handshakeInMemory } from '@ottla/base/tls/memory-handshake'
import type { HostFile } from './host-file.ts'

export interface Permissions {
  readonly mode: number
  /** By default, the file belongs to the user who runs the command. */
  readonly owner?: { readonly uid: number; readonly gid: number } | undefined
}

export interface Machine {
  readonly isRoot: boolean
  readonly cores: number
  readonly http: HttpClient
  readonly handshake: typeof handshakeInMemory
  readonly clock: Clock
  readonly timers: Pick<Timers, 'sleep'>
  /** Returns null if the file does not exist. Throws if it cannot be read. */
  read(path: string): string | null
  /** Returns no names if the directory does not exist. Throws if it cannot be read. */
  list(path: string): string[]
  /** Creates or replaces a file, atomically and durably. The file never has other permissions. */
  write(path: string, text: string, permissions: Permissions): void
  /** Creates the directory and its parents. An existing directory keeps its permissions. */
  makeDirectory(path: string, permissions: Pick<Permissions, 'mode'>): void
  rename(from: string, to: string): void
  freeBytes(path: string): number
  /** Runs a program without a shell. The output includes standard error. A missing program fails like any other. */
  run(program: string, args: readonly string[]): Promise<{ readonly isOk: boolean; readonly output: string }>
  /** Returns the addresses of a host name, or none if it does not resolve. */
  resolve(name: string): Promise<string[]>
  /** The addresses of the machine's network interfaces. */
  addresses(): string[]
  /** Returns the address from which this machine connects to that one, or null if it has no route. Sends nothing. */
  sourceAddress(destination: string): Promise<string | null>
}

export interface Target {
  readonly machine: Machine
  readonly file: HostFile
  /** `stage` only writes the files, below `root`. For the other jobs, that is `/`. */
  readonly job: 'install' | 'replace' | 'stage'
  readonly root: string
  readonly signal: AbortSignal
  /** Write to standard output and to standard error. */
  print(text: string): Promise<void>
  warn(text: string): void
  /** Whether the file wins over a later revision, over hand edits, and over the settings of the running brokers. */
  readonly isForced: boolean
  /** Whether etcd may restart for a new CA while another member is down. */
  readonly allowsDegraded?: boolean
  readonly askBroker: AskBroker
}

export type SaslUser = { readonly mechanism: 'SCRAM-SHA-256'; readonly username: string; readonly password: string }

/** Authenticates to the broker at this address, and asks no other. It rejects only if the command is interrupted. */
export type AskBroker = (
  address: string,
  how: { readonly login: SaslUser; readonly tls: ClientTls; readonly withSettings?: boolean },
) => Promise<BrokerView | { readonly type: 'rejected' | 'unreachable'; readonly reason: string }>

export interface BrokerView {
  readonly type: 'answered'
  readonly clusterId: string | null
  /** All registered brokers. */
  readonly brokers: readonly {
    readonly nodeId: number
    readonly host: string
    readonly port: number
    readonly rack?: string | null
    readonly isFenced?: true
  }[]
  /** With `withSettings`, those in the broker's file, without secrets. */
  readonly settings: ReadonlyMap<string, string>
  /** With `withSettings`, the dynamic settings. One hides the file's value. `nodeId` is null if it is for all brokers. */
  readonly overrides: readonly { readonly name: string; readonly value: string; readonly nodeId: number | null }[]
}
