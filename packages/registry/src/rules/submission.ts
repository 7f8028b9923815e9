/** The three operations on a submitted schema: lookup in a subject, compatibility test, and registration. */
import { getOrInsert } from '@ottla/base'
import { RegistryError } from '../errors.ts'
import { type Entry, INT32_MAX, type StoredSchema } from '../store/records.ts'
import { guidOf, type Reference, type SchemaContent, sortedByName } from '../store/schema-content.ts'
import type { RegistryState, Version } from '../store/state.ts'
import type { Decision } from '../store/store.ts'
import { checkSubject, contextOf, qualify } from '../subject-names.ts'
import { Candidate, type Checking, type CompatibilityResult } from './candidate.ts'
import { type Contract, contractOf, isSamePart } from './data-contract.ts'
import { tombstoneOf } from './deletion.ts'
import { requireVersions, type Visibility, visibleVersions } from './lookups.ts'
import { checkNotAlias, checkUnambiguous, pinReferences } from './references.ts'
import {
  checkNotNamedAsAlias,
  checkWritable,
  type EffectiveConfig,
  effectiveConfig,
  effectiveMode,
} from './settings.ts'

/** The body of a request. Null denotes an omitted field. */
export interface SchemaRequest extends Contract {
  readonly type: string
  /** The schema text. A request omits it to change only the metadata or rules of the latest version. */
  readonly text: string | null
  readonly references: readonly Reference[]
  readonly id: number | null
  readonly version: number | null
}

export interface SubmissionOptions {
  readonly subject: string
  readonly request: SchemaRequest
  /** Whether the request enables normalization. The config of the subject can also enable it. */
  readonly normalize: boolean
  readonly checking: Checking
}

/** The request, with its omitted fields resolved against one state of the registry. */
interface Resolved extends Pick<SchemaContent, 'type' | 'references'> {
  readonly candidate: Candidate
  readonly contract: Contract
  readonly config: EffectiveConfig
  readonly live: readonly Version[]
}

/** An error lists at most this many incompatibilities. */
const REPORTED_ERRORS_MAX = 10

export class Submission {
  readonly #options: SubmissionOptions
  readonly #context: string
  /** The cached candidates, keyed by all parts of the state that affect parsing. */
  readonly #candidates = new Map<string, Candidate>()

  constructor(options: SubmissionOptions) {
    this.#options = options
    this.#context = contextOf(options.subject)
  }

  async lookUp(state: RegistryState, visibility: Visibility): Promise<Version> {
    const versions = requireVersions(state, this.#options.subject, visibility)
    const found = await this.#findVersion(state, this.#resolve(state), versions)
    if (found === undefined) throw new RegistryError('SCHEMA_NOT_FOUND', 'Schema not found')
    return found
  }

  /** Without `version`, checks the same versions as a registration would. */
  async test(state: RegistryState, version?: Version): Promise<CompatibilityResult> {
    const resolved = this.#resolve(state)
    for (const reference of resolved.references) checkNotAlias(state, reference, this.#context)
    const versions = version === undefined ? comparedVersions(resolved) : [version]
    const result = await resolved.candidate.checkAgainst(state, versions, resolved.config)
    // The check above authorizes the dependencies, whose names this error may reveal.
    checkUnambiguous(state, resolved.references, this.#context)
    return result
  }

  async register(state: RegistryState): Promise<Decision<Version>> {
    const { subject, request } = this.#options
    checkSubject(subject)
    const resolved = this.#resolve(state)
    // A request without a schema text changes the latest version, even if an earlier version has the same metadata and rules.
    const requested = (request.text === null ? resolved.live.slice(-1) : resolved.live).filter(
      ({ version, schema }) => (request.id ?? schema.id) === schema.id && (request.version ?? version) === version,
    )
    // Serializers register their schema at every startup, so registering an existing schema succeeds in every mode.
    const existing = await this.#findVersion(state, resolved, requested)
    if (existing !== undefined) return { entries: [], result: existing }
    checkWritable(state, subject)
    checkNotNamedAsAlias(state, subject)
    for (const reference of resolved.references) checkNotAlias(state, reference, this.#context)
    const isImport = effectiveMode(state, subject) === 'IMPORT'
    const added = isImport ? await this.#imported(state, resolved) : await this.#evolved(state, resolved)
    return { entries: this.#entriesOf(state, added), result: added }
  }

  #resolve(state: RegistryState): Resolved {
    const { subject, request, checking } = this.#options
    const config = effectiveConfig(state, subject)
    const normalize = this.#options.normalize || config.normalize === true
    const live = visibleVersions(state, subject, 'live')
    const previous = live.at(-1)?.schema
    const changesContract = request.metadata !== null || request.ruleSet !== null
    const base = request.text === null ? (changesContract ? previous : undefined) : { ...request, text: request.text }
    if (base === undefined)
      throw new RegistryError('INVALID_SCHEMA', 'Empty schema: send its text in the field "schema"')
    const { type, text } = base
    const pinned = pinReferences(state, base.references, this.#context)
    const references = normalize ? sortedByName(pinned) : pinned
    const isImport = effectiveMode(state, subject) === 'IMPORT'
    // A version number can be reused after a permanent delete, so the key also contains the ids of the referenced schemas.
    const ids = references.map((one) => state.version(qualify(one.subject, this.#context), one.version)?.schema.id)
    const key = JSON.stringify([normalize, isImport, references, ids, request.text === null ? previous?.guid : null])
    const options = { type, text, references, normalize, isStored: isImport, context: this.#context }
    const candidate = getOrInsert(this.#candidates, key, () => new Candidate(options, checking))
    const contract = isImport ? contractOf(request, undefined, {}) : contractOf(request, previous, config)
    return { type, references, candidate, contract, config, live }
  }

  /** Metadata and rules that the request omits match any version, because a serializer sends only the schema. */
  #findVersion(
    state: RegistryState,
    { candidate, contract }: Resolved,
    versions: readonly Version[],
  ): Promise<Version | undefined> {
    const { request } = this.#options
    const matches = (schema: StoredSchema, part: keyof Contract): boolean =>
      request[part] === null || isSamePart(schema[part], contract[part])
    const possible = versions.filter(({ schema }) => matches(schema, 'metadata') && matches(schema, 'ruleSet'))
    return candidate.findAmong(state, possible)
  }

  async #evolved(state: RegistryState, resolved: Resolved): Promise<Version> {
    const { subject, request } = this.#options
    if (request.id !== null)
      throw notPermitted(`Subject '${subject}' is not in import mode. Omit the id, or set the mode to IMPORT`)
    const { errors } = await this.test(state)
    if (errors.length > 0) throw incompatible(subject, { errors, level: resolved.config.compatibilityLevel })
    const content = await contentOf(state, resolved)
    const twins = [...state.byHash(content.guid), ...state.byHash(content.fingerprint)].filter(
      ({ context, schema }) => context === this.#context && hasContract(schema, content),
    )
    const deleted = visibleVersions(state, subject, 'deleted').filter(({ schema }) => hasContract(schema, content))
    const known = await resolved.candidate.findAmong(state, [...twins, ...deleted])
    const version = this.#nextVersion(state)
    if (request.version !== null && request.version !== version) {
      throw new RegistryError(
        'INVALID_SCHEMA',
        `Invalid version ${request.version}: the next version of '${subject}' is ${version}`,
      )
    }
    const schema = known?.schema ?? { ...content, id: following(state.highestId(this.#context), 'id') }
    return { subject, version, schema, isDeleted: false }
  }

  async #imported(state: RegistryState, resolved: Resolved): Promise<Version> {
    const { subject, request } = this.#options
    const { id } = request
    if (id === null)
      throw notPermitted(`Subject '${subject}' is in import mode, so the request must include a schema id`)
    const content = await contentOf(state, resolved)
    const owner = state.byId(this.#context, id)
    const isSame =
      owner === undefined ||
      (hasContract(owner.schema, content) && (await resolved.candidate.findAmong(state, [owner])) !== undefined)
    if (!isSame)
      throw notPermitted(`Overwrite new schema with id ${id} is not permitted: the id belongs to another schema`)
    const version = request.version ?? this.#nextVersion(state)
    const takenBy = state.version(subject, version)?.schema.id ?? id
    if (takenBy !== id) {
      throw notPermitted(
        `Version ${version} of subject '${subject}' already exists with id ${takenBy}. To replace the version, permanently delete it first`,
      )
    }
    return { subject, version, schema: owner?.schema ?? { ...content, id }, isDeleted: false }
  }

  #nextVersion(state: RegistryState): number {
    return following(state.versionsOf(this.#options.subject).at(-1)?.version ?? 0, 'version')
  }

  /** As in Confluent's registry, a schema that is registered again replaces its soft-deleted versions. */
  #entriesOf(state: RegistryState, { subject, version, schema }: Version): Entry[] {
    const replaced = visibleVersions(state, subject, 'deleted').filter(
      (old) => old.schema.id === schema.id && old.version < version && state.referrersOf(old).length === 0,
    )
    const context = this.#context
    return [
      ...(state.contexts().has(context) ? [] : [{ kind: 'context', context, value: true } as const]),
      { kind: 'version', subject, version, value: { schema, isDeleted: false } },
      ...replaced.map(tombstoneOf),
    ]
  }
}

/** With `compatibilityGroup`, only versions with the same value of that metadata property are compared. */
function comparedVersions({ live, config, contract }: Resolved): readonly Version[] {
  const { compatibilityGroup: group, compatibilityLevel } = config
  const groupOf = ({ metadata }: Contract): unknown =>
    Object.entries(metadata?.properties ?? {}).find(([name]) => name === group)?.[1]
  const versions = live.filter(({ schema }) => groupOf(contract) === undefined || groupOf(schema) === groupOf(contract))
  return compatibilityLevel.endsWith('_TRANSITIVE') ? versions : versions.slice(-1)
}

async function contentOf(
  state: RegistryState,
  { type, references, candidate, contract }: Resolved,
): Promise<SchemaContent & { guid: string; fingerprint: string }> {
  const content = { type, references, ...contract, ...(await candidate.parse(state)) }
  return { ...content, guid: guidOf(content) }
}

function hasContract(schema: Contract, { metadata, ruleSet }: Contract): boolean {
  return isSamePart(schema.metadata, metadata) && isSamePart(schema.ruleSet, ruleSet)
}

function following(highest: number, name: 'id' | 'version'): number {
  if (highest >= INT32_MAX)
    throw notPermitted(`The highest possible ${name}, ${INT32_MAX}, is in use. Use another context`)
  return highest + 1
}

function incompatible(subject: string, { errors, level }: { errors: readonly string[]; level: string }): RegistryError {
  const omitted = errors.length - REPORTED_ERRORS_MAX
  const details = [...errors.slice(0, REPORTED_ERRORS_MAX), ...(omitted > 0 ? [`and ${omitted} more`] : [])].join('; ')
  const summary = `Schema being registered is incompatible with an earlier schema for subject "${subject}"`
  return new RegistryError('INCOMPATIBLE_SCHEMA', `${summary} under compatibility level ${level}. ${details}`)
}

function notPermitted(message: string): RegistryError {
  return new RegistryError('OPERATION_NOT_PERMITTED', message)
}
