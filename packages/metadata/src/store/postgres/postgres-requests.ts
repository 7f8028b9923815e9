/** The requests and responses of the function `ottla_request` (`postgres-schema.ts`), and their encoding. */
import { assert } from '@ottla/base'
import { READ_COMMITTED, TRANSACTION_SETTINGS } from './postgres-schema.ts'

/**
 * Identifies one state of the store. A server that has lost a revision gives its next revision the same number, but
 * another token.
 */
export interface Mark {
  readonly revision: number
  readonly token: string
  /** Changes when a process proves that the store has lost revisions. */
  readonly generation: string
}

export interface LeaseRow {
  readonly id: string
  readonly ttlMs: number
  readonly renewals: number
}

/** Keys and values are in base64. `retained` is the number of revisions whose changes are kept. */
export type Operation =
  | { readonly op: 'status' }
  | { readonly op: 'read'; readonly prefix: string }
  | { readonly op: 'changes'; readonly after: number }
  | {
      readonly op: 'commit'
      readonly compares: readonly (readonly [key: string, revision: number])[]
      readonly puts: readonly (readonly [key: string, value: string])[]
      readonly deletes: readonly string[]
      readonly lease: string | null
      readonly retained: number
    }
  | { readonly op: 'grant'; readonly lease: string; readonly ttlMs: number }
  | { readonly op: 'renew'; readonly lease: string }
  /** Ends the lease, unless `renewals` is given and it has been renewed since. */
  | { readonly op: 'end'; readonly lease: string; readonly renewals: number | null; readonly retained: number }
  /** With `writes`, the request succeeds only if the server can also commit a write. */
  | { readonly op: 'leases'; readonly writes: boolean }

export type Request = Operation & {
  /**
   * The latest state that the process has seen. The server refuses the request unless it has passed through that state.
   */
  readonly seen?: Mark | null
  /** The newest primary that the process has seen. An older one refuses this request and all later ones. */
  readonly lineage?: string | null
}

export interface Head {
  readonly status: 'ok' | 'standby' | 'read-only' | 'superseded' | 'other-version' | 'rolled-back' | 'too-old'
  /** See LINEAGE_SQL. Null if the server does not reveal it. */
  readonly lineage: string | null
  /** When the server process started. It is only compared for equality. */
  readonly started: string
  /** Present if the status is `ok`. The other fields depend on the operation. */
  readonly latest?: Mark
  readonly outcome?: 'committed' | 'conflict' | 'lease-gone'
  readonly epoch?: number
  readonly ttlMs?: number | null
  readonly leases?: readonly LeaseRow[]
}

export type EntryRow = readonly [key: string, value: string, revision: number]
export type RevisionRow = readonly [
  revision: number,
  changes: readonly (readonly [key: string, value: string | null])[],
]

export interface Response {
  readonly head: Head
  readonly rows: readonly unknown[]
}

/** Statements that the server runs as one transaction. */
export interface Transaction {
  readonly statements: readonly string[]
  /**
   * A text that the last statement reads as HIDDEN_TEXT. It is in no statement, because PostgreSQL logs those that fail
   * or are slow.
   */
  readonly hidden?: string
}

export const HIDDEN_SETTING = 'ottla.hidden'
const HIDDEN_TEXT = `pg_catalog.current_setting('${HIDDEN_SETTING}')`

/** Only a commit has values, which may be secrets. Any other request is a literal, which costs the server less. */
export function transactionOf(schema: string, request: Request): Transaction {
  const json = JSON.stringify(request)
  const call = (argument: string) => [...TRANSACTION_SETTINGS, `SELECT * FROM "${schema}".ottla_request(${argument})`]
  if (request.op === 'commit') return { statements: call(`${HIDDEN_TEXT}::jsonb`), hidden: json }
  assert(!/['\\]/.test(json), 'A request must contain nothing that needs escaping in SQL')
  return { statements: call(`'${json}'`) }
}

/** Costs the server a third of a request, because it checks nothing. */
export function peekStatements(schema: string): string[] {
  return [READ_COMMITTED, `SELECT revision FROM "${schema}".ottla_state`]
}

export function encoded(text: string): string {
  return Buffer.from(text).toString('base64')
}

export function decoded(base64: string): string {
  return Buffer.from(base64, 'base64').toString()
}
