/** The port to the machine on which `ottla setup` runs: its files, programs, names and network. */
import type { HttpClient } from '@ottla/base/http'
import type { Timers } from '@ottla/base/time'

export interface Permissions {
  readonly mode: number
  /** By default, the file belongs to the user who runs the command. */
  readonly owner?: { readonly uid: number; readonly gid: number } | undefined
}

export interface Machine {
  readonly isRoot: boolean
  readonly http: HttpClient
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
