/** The checks that need a parsed schema. They are described as plain data, so that they can run in another thread. */
import type { CompatibilityOptions, Finding, ReferencedSchema, SchemaType } from '@ottla/schemas/definition'

/** A schema with the texts of all schemas that it depends on. */
export interface Source {
  readonly type: SchemaType
  readonly text: string
  readonly references: readonly ReferencedSchema[]
  /** The subjects of all dependencies, including those that `references` omits because their name is already taken. */
  readonly subjects: readonly string[]
  /**
   * Whether a registry has already accepted the schema. If so, the parser tolerates the errors that other registries
   * tolerate.
   */
  readonly isStored: boolean
}

export type Check =
  | { readonly kind: 'parse'; readonly source: Source; readonly normalize: boolean }
  | { readonly kind: 'fields'; readonly source: Source }
  | { readonly kind: 'format'; readonly source: Source; readonly format: string }
  | ({ readonly kind: 'can-read'; readonly source: Source; readonly writer: Source } & CompatibilityOptions)

export interface CheckResults {
  /** The text to store, and the hashes of the schema's identity and lookup key. They differ only for Avro. */
  readonly parse: { readonly text: string; readonly fingerprint: string; readonly lookupHash: string }
  readonly fields: { readonly names: readonly string[]; readonly warnings: readonly string[] }
  readonly format: string
  readonly 'can-read': readonly Finding[]
}

/** `invalid` is the reason why a schema cannot be parsed. */
export type CheckOutcome<Kind extends Check['kind'] = Check['kind']> =
  { readonly result: CheckResults[Kind] } | { readonly invalid: string }

/**
 * Rejects with RegistryError if the check exceeds a limit, and with the signal's reason if it has not started when the
 * signal aborts.
 */
export type RunCheck = <C extends Check>(check: C, signal: AbortSignal) => Promise<CheckOutcome<C['kind']>>
