/**
 * The schema of one request, and its comparisons with stored schemas. A change is evaluated more than once, so the
 * results of checks are cached: the writer repeats a check only if the subject has changed in the meantime.
 */
import { getOrInsert } from '@ottla/base'
import type { Finding } from '@ottla/schemas/definition'
import type { CheckOutcome, CheckResults, RunCheck } from '../checks/check-types.ts'
import { RegistryError, type RegistryErrorKind } from '../errors.ts'
import type { StoredSchema } from '../store/records.ts'
import { isSameReferences, type SchemaContent } from '../store/schema-content.ts'
import type { RegistryState, Version } from '../store/state.ts'
import { contextOf } from '../subject-names.ts'
import { checkUnambiguous, sourceOf } from './references.ts'
import type { EffectiveConfig } from './settings.ts'

/**
 * The lookup hashes that were computed for stored schemas, shared by all requests. Null denotes a schema that cannot be
 * parsed.
 */
export class FingerprintCache {
  readonly plain = new WeakMap<StoredSchema, string | null>()
  readonly normalized = new WeakMap<StoredSchema, string | null>()
}

export interface Checking {
  readonly run: RunCheck
  readonly fingerprints: FingerprintCache
  readonly signal: AbortSignal
}

export interface CandidateOptions extends Pick<SchemaContent, 'type' | 'text' | 'references'> {
  readonly context: string
  readonly normalize: boolean
  /** Whether a new version may break the rules that other registries do not always enforce, as an imported one may. */
  readonly isStored: boolean
}

export interface CompatibilityResult {
  readonly errors: readonly string[]
  readonly warnings: readonly string[]
}

/** The errors for a stored schema whose references are missing, or hidden from the caller. */
const UNRESOLVABLE: readonly RegistryErrorKind[] = ['INVALID_SCHEMA', 'FORBIDDEN']

export class Candidate {
  readonly #options: CandidateOptions
  readonly #checking: Checking
  /** The cached results of parsing, keyed by `isStored`. */
  readonly #parsed = new Map<boolean, CheckOutcome<'parse'>>()
  /** The cached comparison results, keyed by the stored schema and then by direction and policy. */
  readonly #findings = new Map<StoredSchema, Map<string, CheckOutcome<'can-read'>>>()

  constructor(options: CandidateOptions, checking: Checking) {
    this.#options = options
    this.#checking = checking
  }

  /** Applies the rules for a new version. Rejects with INVALID_SCHEMA. */
  async validate(state: RegistryState): Promise<CheckResults['parse']> {
    const { context, references, isStored } = this.#options
    const outcome = await this.#parse(state, isStored)
    if ('result' in outcome) return outcome.result
    // Conflicting versions of a referenced schema can cause a parse error, so such a conflict is reported first.
    if (!isStored) checkUnambiguous(state, references, context)
    throw new RegistryError('INVALID_SCHEMA', outcome.invalid)
  }

  async fields(state: RegistryState): Promise<CheckResults['fields']> {
    const source = sourceOf(state, this.#options, this.#options.context)
    const outcome = await this.#checking.run({ kind: 'fields', source }, this.#checking.signal)
    if ('result' in outcome) return outcome.result
    throw new RegistryError('INVALID_SCHEMA', outcome.invalid)
  }

  /** Returns the last item with the same references and an equivalent schema. Metadata and rules are not compared. */
  async findAmong<T extends { readonly schema: StoredSchema }>(
    state: RegistryState,
    items: readonly T[],
  ): Promise<T | undefined> {
    const { type, text, references } = this.#options
    const possible = items.filter(
      ({ schema }) => schema.type === type && isSameReferences(schema.references, references),
    )
    const verbatim = possible.findLast(({ schema }) => schema.text === text)
    if (verbatim !== undefined) return verbatim
    const parsed = await this.#parseLeniently(state)
    const printed = possible.findLast(({ schema }) => schema.text === parsed.text)
    if (printed !== undefined) return printed
    for (const item of possible.reverse()) {
      if ((await this.#lookupHashOf(state, item.schema)) === parsed.lookupHash) return item
    }
    return undefined
  }

  /**
   * Returns the last version that equals this schema once its references are inlined, as they are in a generated Avro
   * class.
   */
  async findInlined(state: RegistryState, versions: readonly Version[]): Promise<Version | undefined> {
    const { type, references } = this.#options
    if (type !== 'AVRO' || references.length > 0) return undefined
    const { lookupHash } = await this.#parseLeniently(state)
    for (const version of versions.toReversed()) {
      const { schema } = version
      if (schema.type !== type || schema.references.length === 0) continue
      try {
        if ((await this.#lookupHashOf(state, schema)) !== lookupHash) continue
        // The hash may have been cached for another caller. A match reveals the referenced schemas, which this check
        // authorizes.
        await this.#parseStored(state, schema)
        return version
      } catch (error) {
        if (!(error instanceof RegistryError && UNRESOLVABLE.includes(error.kind))) throw error
      }
    }
    return undefined
  }

  /**
   * Checks each version, newest first, in the directions that the compatibility level requires. Stops at the first
   * incompatible one.
   */
  async checkAgainst(
    state: RegistryState,
    versions: readonly Version[],
    config: EffectiveConfig,
  ): Promise<CompatibilityResult> {
    await this.validate(state)
    const level = config.compatibilityLevel
    const directions = (['BACKWARD', 'FORWARD'] as const).filter(
      (one) => level.startsWith(one) || level.startsWith('FULL'),
    )
    const policy = config.compatibilityPolicy === 'LENIENT' ? 'LENIENT' : 'STRICT'
    const result = { errors: [] as string[], warnings: [] as string[] }
    for (const version of versions.toReversed()) {
      for (const direction of directions) {
        const [reader, writer] =
          direction === 'BACKWARD'
            ? ['the new schema', `version ${version.version}`]
            : [`version ${version.version}`, 'the new schema']
        for (const { rule, path, message, severity } of await this.#compare(state, version, { direction, policy })) {
          const line = `Reading data of ${writer} with ${reader}${path === '' ? '' : ` at ${path}`}: ${message} (${rule})`
          if (severity === 'error') result.errors.push(line)
          else result.warnings.push(`Warning: ${line}`)
        }
      }
      if (result.errors.length > 0) break
    }
    return result
  }

  async #compare(
    state: RegistryState,
    { subject, schema }: Version,
    { direction, policy }: { direction: 'BACKWARD' | 'FORWARD'; policy: 'STRICT' | 'LENIENT' },
  ): Promise<readonly Finding[]> {
    const { type, context } = this.#options
    if (schema.type !== type) {
      return [
        {
          rule: 'SCHEMA_TYPE_CHANGED',
          path: '',
          severity: 'error',
          message: `The schema type changes from ${schema.type} to ${type}. Use a new subject`,
        },
      ]
    }
    const known = getOrInsert(this.#findings, schema, () => new Map<string, CheckOutcome<'can-read'>>())
    let outcome = known.get(direction + policy)
    if (outcome === undefined) {
      const [own, stored] = [sourceOf(state, this.#options, context), sourceOf(state, schema, contextOf(subject))]
      const isForward = direction === 'FORWARD'
      const roles = isForward ? { source: stored, writer: own } : { source: own, writer: stored }
      outcome = await this.#checking.run({ kind: 'can-read', ...roles, policy, isForward }, this.#checking.signal)
      known.set(direction + policy, outcome)
    }
    if ('result' in outcome) return outcome.result
    const message = `The stored version is invalid: ${outcome.invalid}. Delete it, or set the compatibility level to NONE`
    return [{ rule: 'INVALID_STORED_SCHEMA', path: '', severity: 'error', message }]
  }

  /** An existing version must be found even if it would be rejected today. */
  async #parseLeniently(state: RegistryState): Promise<CheckResults['parse']> {
    const strict = await this.#parse(state, this.#options.isStored)
    const outcome = 'result' in strict ? strict : await this.#parse(state, true)
    return 'result' in outcome ? outcome.result : await this.validate(state)
  }

  async #parse(state: RegistryState, isStored: boolean): Promise<CheckOutcome<'parse'>> {
    const { context, normalize } = this.#options
    if (!this.#parsed.has(isStored)) {
      const source = sourceOf(state, { ...this.#options, isStored }, context)
      this.#parsed.set(isStored, await this.#checking.run({ kind: 'parse', source, normalize }, this.#checking.signal))
    }
    return this.#parsed.get(isStored)!
  }

  async #lookupHashOf(state: RegistryState, schema: StoredSchema): Promise<string | null> {
    const { normalize } = this.#options
    if (!normalize && schema.type !== 'AVRO' && schema.fingerprint !== null) return schema.fingerprint
    const { fingerprints } = this.#checking
    const cache = normalize ? fingerprints.normalized : fingerprints.plain
    if (!cache.has(schema)) {
      const outcome = await this.#parseStored(state, schema)
      cache.set(schema, 'result' in outcome ? outcome.result.lookupHash : null)
    }
    return cache.get(schema) ?? null
  }

  #parseStored(state: RegistryState, schema: StoredSchema): Promise<CheckOutcome<'parse'>> {
    const { context, normalize } = this.#options
    return this.#checking.run(
      { kind: 'parse', source: sourceOf(state, schema, context), normalize },
      this.#checking.signal,
    )
  }
}
