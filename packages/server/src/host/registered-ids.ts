/**
 * Validates schema ids for the broker by querying the built-in registry. Valid ids are cached. Invalid ids are not
 * cached, so that a producer can use a schema as soon as it is registered.
 */
import { BoundedMap, getOrInsert } from '@ottla/base'
import type { Logger } from '@ottla/base/logging'
import type { Clock } from '@ottla/base/time'
import type { SchemaIds, SchemaRules, SchemaUse } from '@ottla/broker/options'

/**
 * The age after which a cached id is revalidated in the background on its next use, so that deleted schemas are
 * detected quickly.
 */
const FRESH_MS_MAX = 10_000
/** If an id has not been verified for this long, a batch that uses it must wait for the registry. */
const USABLE_MS_MAX = 10 * 60_000
/** The maximum number of cached ids. Above this limit, the oldest entry is evicted. */
const CACHED_IDS_MAX = 100_000
const WARNING_INTERVAL_MS = 60_000

export interface RegisteredIdsOptions {
  /** Resolves to the JSON response of the registry, or to null for the status 404. Rejects for any other error. */
  readonly query: (url: string) => Promise<unknown>
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly logger: Logger
}

export class RegisteredIds implements SchemaIds {
  readonly #options: RegisteredIdsOptions
  /** The last verification time of each cache entry. */
  readonly #verifiedMs = new BoundedMap<string, number>(CACHED_IDS_MAX)
  readonly #verifying = new Map<string, Promise<string | null>>()
  #warnedMs = Number.NEGATIVE_INFINITY

  constructor(options: RegisteredIdsOptions) {
    this.#options = options
  }

  check(use: SchemaUse, rules: SchemaRules): null | Promise<string | null> {
    const key = `${rules.topic} ${use.part} ${rules[use.part]} ${use.id}`
    const ageMs = this.#options.clock.monotonicMs() - (this.#verifiedMs.get(key) ?? Number.NEGATIVE_INFINITY)
    if (ageMs < FRESH_MS_MAX) return null
    const verifying = getOrInsert(this.#verifying, key, () => {
      const result = this.#verify(key, { use, rules }).finally(() => this.#verifying.delete(key))
      result.catch((error: unknown) => this.#warn(rules, error))
      return result
    })
    return ageMs < USABLE_MS_MAX ? null : verifying
  }

  async #verify(key: string, { use, rules }: { use: SchemaUse; rules: SchemaRules }): Promise<string | null> {
    const expected = expectedSubject(use, rules)
    const subjects = await this.#subjectsOf(use.id, expected.subject ?? '')
    const isValid = subjects.some(expected.matches) || (await this.#isAliasOfAny(expected.subject, subjects))
    this.#verifiedMs.delete(key)
    if (!isValid) {
      return `The schema ${use.id} of the ${use.part} is not registered under ${expected.description}`
    }
    this.#verifiedMs.set(key, this.#options.clock.monotonicMs())
    return null
  }

  /**
   * The subjects that have a live version with this schema. `subject` selects the context, as it does for consumers.
   */
  async #subjectsOf(id: number | string, subject: string): Promise<readonly string[]> {
    const { query } = this.#options
    if (typeof id === 'number')
      return (
        ((await query(`/schemas/ids/${id}/subjects?subject=${encodeURIComponent(subject)}`)) as string[] | null) ?? []
      )
    const guid = id.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
    const ids = (await query(`/schemas/guids/${guid}/ids`)) as { context: string; id: number }[] | null
    const subjects: string[] = []
    for (const { context, id } of ids ?? [])
      if (context === '.' || subject !== '') subjects.push(...(await this.#subjectsOf(id, `:${context}:`)))
    return subjects
  }

  /**
   * Whether the subject is an alias of one of `subjects`. A schema registered under an alias belongs to the alias's
   * target subject.
   */
  async #isAliasOfAny(subject: string | null, subjects: readonly string[]): Promise<boolean> {
    if (subject === null || subjects.length === 0) return false
    const config = (await this.#options.query(`/config/${subject}`)) as { alias?: string } | null
    return subjects.some((one) => one === config?.alias?.replace(/^:\.:/, ''))
  }

  #warn({ topic }: SchemaRules, error: unknown): void {
    const nowMs = this.#options.clock.monotonicMs()
    if (nowMs - this.#warnedMs < WARNING_INTERVAL_MS) return
    this.#warnedMs = nowMs
    this.#options.logger.warn(
      'Cannot validate schema ids because the registry is unavailable. Batches with uncached schema ids are rejected with a retriable error. Check the _schemas topic',
      { event: 'registry.validation-unavailable', topic, error },
    )
  }
}

/**
 * Returns the subjects that the topic's naming strategy allows. Record names are not compared with the schema. Any text
 * without a hyphen is accepted as a record name, which excludes the subjects of other topics.
 */
function expectedSubject({ part }: SchemaUse, rules: SchemaRules) {
  const prefix = rules[part] === 'RecordNameStrategy' ? '' : `${rules.topic}-`
  if (rules[part] === 'TopicNameStrategy') {
    const subject = prefix + part
    return { subject, description: `the subject "${subject}"`, matches: (other: string) => other === subject }
  }
  const isRecordName = (name: string): boolean => !name.includes('-') && name !== 'key' && name !== 'value'
  return {
    subject: null,
    description: `a subject "${prefix}RECORD_NAME"`,
    matches: (subject: string) => subject.startsWith(prefix) && isRecordName(subject.slice(prefix.length)),
  }
}
