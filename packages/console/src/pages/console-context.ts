/** What every part of the pages needs: texts, formats, the address, and what is known of the cluster. */
import { createContext } from 'preact'
import { useContext } from 'preact/hooks'
import type { ClusterOverview } from '../api.ts'
import type { Format } from './format.ts'
import type { Texts } from './texts-en.ts'

export interface Place {
  /** Decoded parts of the path: `['topics', 'orders']`. */
  readonly path: readonly string[]
  readonly query: URLSearchParams
}

export interface ConsoleState {
  readonly t: Texts
  readonly format: Format
  readonly place: Place
  readonly cluster: ClusterOverview | null
  /** The last question about the cluster has failed, so `cluster` may be old. */
  readonly isOld: boolean
  /** Opens the page. `replace`: "back" does not come here again. */
  go(address: string, options?: { replace?: boolean }): void
  /** Shows a short message, and reads it out. */
  say(text: string): void
  /** The last answer for each path, so that a page that was open shows at once. */
  readonly answers: Map<string, unknown>
}

export const ConsoleContext = createContext<ConsoleState | null>(null)

export function useConsole(): ConsoleState {
  const state = useContext(ConsoleContext)
  if (state === null) throw new Error('This component is rendered outside the console context')
  return state
}

/** The address of a page, relative to the root: `topics/a%2Fb?search=x`. Empty values are left out. */
export function addressOf(
  path: readonly string[],
  query: Readonly<Record<string, string | null | undefined>> = {},
): string {
  const set = Object.entries(query).filter((entry): entry is [string, string] => entry[1] != null && entry[1] !== '')
  const search = new URLSearchParams(set).toString()
  // An empty relative address would be the page itself.
  return `${path.map(encodeURIComponent).join('/') || './'}${search === '' ? '' : `?${search}`}`
}

/** Parts of a path of the API. */
export function apiPath(...parts: readonly (string | number)[]): string {
  return parts.map(encodeURIComponent).join('/')
}
