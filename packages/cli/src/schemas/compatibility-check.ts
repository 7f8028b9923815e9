/**
 * Checks whether the registry would accept a schema and its imports, without registering anything. Normally the registry performs the
 * check. If an import is new or changed, the check runs locally with the registry's compatibility level, because a request cannot refer to
 * an unregistered schema.
 */
import { SchemaRegistryError } from '@ottla/client/errors'
import { referencedSchemas, schemaOf, subjectSegment } from '@ottla/client/registry'
import {
  InvalidSchemaError,
  parseDefinition,
  type ReferencedSchema,
  type SchemaDefinition,
} from '@ottla/schemas/definition'
import type { RegistryAccess } from './registry-access.ts'
import { requestOf, type SchemaFile } from './schema-files.ts'
import { ifFound, subjectPath } from './subjects.ts'

export interface CheckResult {
  readonly subject: string
  /** `new` means that the subject has no versions, and `registered` means that it already has this schema. */
  readonly result: 'new' | 'registered' | 'compatible' | 'incompatible' | 'invalid'
  readonly messages: readonly string[]
}

type Findings = { readonly isCompatible: boolean; readonly messages: readonly string[] }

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
    const path = subjectPath(file.subject)
    const isResolved = file.imports.every((one) => this.#registered.has(one))
    const versions = ((await ifFound(this.#registry.requestJson({ path: `${path}/versions` }))) ?? []) as number[]
    if (isResolved && versions.length > 0) {
      const body = requestOf(file, this.#registered)
      const found = await ifFound(this.#registry.requestObject({ path: `${path}?normalize=${this.#normalize}`, body }))
      if (found !== null) {
        this.#registered.set(file, Number(found['version']))
        return { result: 'registered', messages: [] }
      }
    }
    // Check locally if the subject has no versions, because some registries then skip validation.
    const isRemote = isResolved && versions.length > 0
    const { isCompatible, messages } = isRemote ? await this.#checkRemotely(file) : await this.#compare(file, versions)
    return { result: versions.length === 0 ? 'new' : isCompatible ? 'compatible' : 'incompatible', messages }
  }

  async #checkRemotely(file: SchemaFile): Promise<Findings> {
    const path = `/compatibility${subjectPath(file.subject)}/versions?verbose=true&normalize=${this.#normalize}`
    const { is_compatible: compatible, messages } = await this.#registry.requestObject({
      path,
      body: requestOf(file, this.#registered),
    })
    return { isCompatible: compatible === true, messages: Array.isArray(messages) ? messages.map(String) : [] }
  }

  async #compare(file: SchemaFile, versions: readonly number[]): Promise<Findings> {
    const schema = await this.#parse(file)
    const level = versions.length === 0 ? 'NONE' : await this.#levelOf(file.subject)
    const earlier = level === 'NONE' ? [] : level.endsWith('_TRANSITIVE') ? versions : versions.slice(-1)
    const findings = []
    for (const version of earlier) {
      const path = `${subjectPath(file.subject)}/versions/${version}`
      const { type, text, references } = await schemaOf(this.#registry, await this.#registry.requestObject({ path }))
      if (type !== file.type) return { isCompatible: false, messages: [`Version ${version} has schema type ${type}`] }
      const old = parseDefinition(file.type, text, references, { isStored: true })
      const backward = level.startsWith('FORWARD') ? [] : schema.checkCanRead(old, { policy: 'STRICT' })
      const forward = level.startsWith('BACKWARD') ? [] : old.checkCanRead(schema, { policy: 'STRICT' })
      findings.push(...[...backward, ...forward].map((finding) => ({ ...finding, version })))
    }
    return {
      isCompatible: findings.every(({ severity }) => severity !== 'error'),
      messages: findings.map(
        ({ version, rule, path, message }) => `Version ${version}: ${rule} at ${path}: ${message}`,
      ),
    }
  }

  async #levelOf(subject: string): Promise<string> {
    const own = await ifFound(
      this.#registry.requestObject({ path: `/config/${subjectSegment(subject)}?defaultToGlobal=true` }),
    )
    return String((own ?? (await this.#registry.requestObject({ path: '/config' })))['compatibilityLevel'])
  }

  async #parse(file: SchemaFile): Promise<SchemaDefinition> {
    return parseDefinition(file.type, file.text, await this.#dependenciesOf(file))
  }

  /** Returns the schemas that the file depends on. Like the registry, rejects a reference name that resolves to two different schemas. */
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

function ambiguous(name: string): SchemaRegistryError {
  const problem = 'the schema and its dependencies use this name for different schemas'
  return new SchemaRegistryError(
    `Invalid reference '${name}': ${problem}. Refer to the same version in all of them`,
    'invalid',
  )
}
