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
  /** Asks the brokers for Kafka's cluster id. */
  clusterIdAt(bootstrap: string, access: { sasl: Login; tls: ClientTls }): Promise<string | null>
}

type Login = { readonly mechanism: 'SCRAM-SHA-256'; readonly username: string; readonly password: string }
