/**
 * Checks whether the registry would accept a schema and its imports, without registering anything. Normally the
 * registry performs the check. If an import is new or changed, the check runs locally with the subject's config and
 * mode, because a request cannot refer to an unregistered schema. Warnings about the schema itself always come from the
 * local parser.
 */
import { SchemaRegistryError } from '@ottla/client/errors'
import {
  effectiveSetting,
  findVersion,
  liveVersions,
  referencedSchemas,
  schemaOf,
  subjectPath,
  testCompatibility,
} from '@ottla/client/registry'
import {
  InvalidSchemaError,
  type ParseOptions,
  parseDefinition,
  type ReferencedSchema,
  type SchemaDefinition,
} from '@ottla/schemas/definition'
import type { RegistryAccess } from './registry-access.ts'
import { type SchemaFile, submissionOf } from './schema-files.ts'

export interface CheckResult {
  readonly subject: string
  /** `new` means that the subject has no versions, and `registered` means that it already has this schema. */
  readonly result: 'new' | 'registered' | 'compatible' | 'incompatible' | 'invalid'
  readonly messages: readonly string[]
}

type Findings = { readonly isCompatible: boolean; readonly messages: readonly string[] }

/** The parts of a config that affect the check. */
interface Config {
  readonly compatibilityLevel?: string
  readonly compatibilityPolicy?: string
  readonly compatibilityGroup?: string
  readonly validateFields?: boolean
  readonly validateNewSchemas?: boolean
  readonly defaultMetadata?: Metadata
  readonly overrideMetadata?: Metadata
}

type Metadata = { readonly properties?: Readonly<Record<string, string>> } | null
type StoredVersion = { readonly version: number; readonly metadata?: Metadata }

export class CompatibilityCheck {
  readonly #registry: RegistryAccess
  readonly #normalize: boolean
  readonly #registered = new Map<SchemaFile, number>()

  constructor(registry: RegistryAccess, { normalize = false }: { readonly normalize?: boolean }) {
    this.#registry = registry
    this.#normalize = normalize
  }

  /** Checks one file. Its imports must already have been checked. */
  async checkFile(file: SchemaFile): Promise<CheckResult> {
    try {
      return { subject: file.subject, ...(await this.#check(file)) }
    } catch (error) {
      const isRejected = error instanceof SchemaRegistryError && error.code === 'invalid'
      if (!isRejected && !(error instanceof InvalidSchemaError)) throw error
      return { subject: file.subject, result: 'invalid', messages: [error.message] }
    }
  }

  async #check(file: SchemaFile): Promise<Omit<CheckResult, 'subject'>> {
    const versions = await liveVersions(this.#registry, file.subject)
    // Check locally if the subject has no versions, because some registries then skip validation.
    const isRemote = versions.length > 0 && file.imports.every((one) => this.#registered.has(one))
    const submission = () => submissionOf(file, { versions: this.#registered, normalize: this.#normalize })
    const version = isRemote ? await findVersion(this.#registry, submission()) : null
    if (version !== null) {
      this.#registered.set(file, version)
      return { result: 'registered', messages: await this.#warningsOf(file) }
    }
    const { isCompatible, messages } = isRemote
      ? await testCompatibility(this.#registry, submission())
      : await this.#compare(file, versions)
    const result = !isCompatible ? 'incompatible' : versions.length === 0 ? 'new' : 'compatible'
    return { result, messages: [...messages, ...(await this.#warningsOf(file))] }
  }

  /** Only Protobuf has warnings. The verdict of another registry stands even if the local parser rejects the file. */
  async #warningsOf(file: SchemaFile): Promise<string[]> {
    if (file.type !== 'PROTOBUF') return []
    try {
      return (await this.#parse(file, { isStored: true })).warnings.map((warning) => `Warning: ${warning}`)
    } catch (error) {
      // The caller may lack access to the references of a registered schema.
      if (error instanceof InvalidSchemaError || (error instanceof SchemaRegistryError && !error.isTemporary)) return []
      throw error
    }
  }

  async #compare(file: SchemaFile, versions: readonly number[]): Promise<Findings> {
    const { subject, type } = file
    const settings = effectiveSetting(this.#registry, 'config', subject)
    const config: Config = await (versions.length === 0 ? settings.catch(ifWithheld) : settings)
    const { mode } = await effectiveSetting(this.#registry, 'mode', subject).catch(ifWithheld)
    const isStored = mode === 'IMPORT' || (type === 'AVRO' && config.validateNewSchemas === false)
    const schema = await this.#parse(file, { isStored })
    const needsAll = Boolean(config.compatibilityGroup) || config.compatibilityLevel?.endsWith('_TRANSITIVE')
    const stored = await Array.fromAsync(needsAll ? versions : versions.slice(-1), async (version) => {
      return {
        ...(await this.#registry.requestObject({ path: `${subjectPath(subject)}/versions/${version}` })),
        version,
      }
    })
    const errors = config.validateFields === true ? fieldErrors(schema, inheritedProperties(config, stored.at(-1))) : []
    const results: Findings[] = [{ isCompatible: errors.length === 0, messages: errors }]
    for (const one of comparedVersions(config, stored)) results.push(await this.#compareWith(schema, one, config))
    return {
      isCompatible: results.every(({ isCompatible }) => isCompatible),
      messages: results.flatMap(({ messages }) => messages),
    }
  }

  async #compareWith(schema: SchemaDefinition, stored: StoredVersion, config: Config): Promise<Findings> {
    const { version } = stored
    const { type, text, references } = await schemaOf(this.#registry, stored)
    if (type !== schema.type) return { isCompatible: false, messages: [`Version ${version} has schema type ${type}`] }
    const old = parseDefinition(schema.type, text, references, { isStored: true })
    const level = config.compatibilityLevel ?? 'BACKWARD'
    const options = { policy: config.compatibilityPolicy === 'LENIENT' ? 'LENIENT' : 'STRICT' } as const
    const findings = [
      ...(level.startsWith('FORWARD') ? [] : schema.checkCanRead(old, options)),
      ...(level.startsWith('BACKWARD') ? [] : old.checkCanRead(schema, { ...options, isForward: true })),
    ]
    return {
      isCompatible: findings.every(({ severity }) => severity !== 'error'),
      messages: findings.map(({ rule, path, message }) => `Version ${version}: ${rule} at ${path}: ${message}`),
    }
  }

  async #parse(file: SchemaFile, options: ParseOptions = {}): Promise<SchemaDefinition> {
    return parseDefinition(file.type, file.text, await this.#dependenciesOf(file), options)
  }

  /**
   * Returns the schemas that the file depends on. Like the registry, rejects a reference name that resolves to two
   * different schemas.
   */
  async #dependenciesOf(file: SchemaFile): Promise<ReferencedSchema[]> {
    const files = new Set([file])
    for (const { imports } of files) for (const one of imports) files.add(one)
    const texts = new Map<string, string>()
    for (const reference of new Set([...files].flatMap((one) => one.references))) {
      for (const { name, text } of await referencedSchemas(this.#registry, [reference], file.subject)) {
        if ((texts.get(name) ?? text) !== text) throw ambiguous(name)
        texts.set(name, text)
      }
    }
    for (const one of [...files].slice(1).reverse()) {
      if (!texts.has(one.name)) texts.set(one.name, one.text)
      else if (texts.get(one.name) !== (await this.#storedTextOf(one))) throw ambiguous(one.name)
    }
    return Array.from(texts, ([name, text]) => ({ name, text }))
  }

  /** Returns the schema text of an imported file, in the form in which the registry stores it. */
  async #storedTextOf(file: SchemaFile): Promise<string> {
    const version = this.#registered.get(file)
    if (version !== undefined)
      return String(
        (await this.#registry.requestObject({ path: `${subjectPath(file.subject)}/versions/${version}` }))['schema'],
      )
    const schema = await this.#parse(file)
    return this.#normalize ? schema.normalizedText() : schema.text
  }
}

/** A file has no metadata of its own, so it inherits that of the latest version. */
function inheritedProperties(config: Config, latest: StoredVersion | undefined): Map<string, string> {
  const layers = [config.defaultMetadata, latest?.metadata, config.overrideMetadata]
  return new Map(layers.flatMap((layer) => Object.entries(layer?.properties ?? {})))
}

/** Returns the versions that the level and the compatibility group select. */
function comparedVersions(config: Config, stored: readonly StoredVersion[]): readonly StoredVersion[] {
  const { compatibilityLevel: level = 'BACKWARD', compatibilityGroup: group = '' } = config
  const wanted = inheritedProperties(config, stored.at(-1)).get(group)
  const inGroup = stored.filter((one) => inheritedProperties({}, one).get(group) === wanted)
  return level === 'NONE' ? [] : level.endsWith('_TRANSITIVE') ? inGroup : inGroup.slice(-1)
}

/** The checks of `validateFields`. */
function fieldErrors(schema: SchemaDefinition, properties: ReadonlyMap<string, string>): string[] {
  if (schema.warnings.length > 0)
    throw new InvalidSchemaError(`${schema.warnings[0]}. The subject has validateFields=true`)
  const reserved = (properties.get('confluent:reserved') ?? '').split(',').map((name) => name.trim())
  return schema.topLevelFields().flatMap((name) => (reserved.includes(name) ? [`The field ${name} is reserved`] : []))
}

/** A registry may deny access to the settings, or lack modes. */
function ifWithheld(error: unknown): Readonly<Record<string, unknown>> {
  if (error instanceof SchemaRegistryError && (error.status === 403 || error.status === 404)) return {}
  throw error
}

function ambiguous(name: string): SchemaRegistryError {
  const problem = 'the schema and its dependencies use this name for different schemas'
  return new SchemaRegistryError(
    `Invalid reference '${name}': ${problem}. Refer to the same version in all of them`,
    'invalid',
  )
}
