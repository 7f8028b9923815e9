/**
 * Validates the JSON bodies of requests. Unknown fields are ignored, because newer clients send them, but a field that
 * has a meaning in Confluent's registry is either honored or refused. A null field is treated as omitted, except in a
 * config.
 */
import { isObject } from '@ottla/base'
import { RegistryError, type RegistryErrorKind } from '../errors.ts'
import { LATEST, REFERENCES_MAX } from '../rules/references.ts'
import { COMPATIBILITY_LEVELS, type ConfigUpdate, MODES } from '../rules/settings.ts'
import type { SchemaRequest } from '../rules/submission.ts'
import { type Config, INT32_MAX } from '../store/records.ts'
import { type Metadata, type Reference, RULE_PHASES, type RuleSet } from '../store/schema-content.ts'

export type Body = Readonly<Record<string, unknown>>

/**
 * The body limit of a route that takes a schema. It allows for indentation and escapes, which a stored schema does not
 * contain.
 */
export const SCHEMA_BODY_BYTES_MAX = 4 * 1024 * 1024
/** The body limit of a config, which is stored as one record, and of a mode. */
export const CONFIG_BODY_BYTES_MAX = 1024 * 1024
export const MODE_BODY_BYTES_MAX = 64 * 1024

export function bodyOf(json: unknown): Body {
  if (!isObject(json)) throw new RegistryError('BAD_REQUEST', 'The request body must be a JSON object')
  return json
}

export function schemaRequestOf(body: Body): SchemaRequest {
  const fields = new Fields(body, 'INVALID_SCHEMA')
  const text = fields.get('schema', isString, 'a string. Encode a JSON schema as a string')
  for (const name of ['schemaTagsToAdd', 'schemaTagsToRemove', 'propagateSchemaTags'])
    fields.reject(name, 'Write the tags into the schema, or into its metadata')
  // Some clients send 0 for a number that is not set, or -1 for an id.
  const positive = (name: string): number | null =>
    Math.max(0, fields.get(name, isInteger, 'a 32-bit integer') ?? 0) || null
  return {
    type: fields.get('schemaType', isString, 'a string') || 'AVRO',
    text: text === undefined || text.trim() === '' ? null : text,
    references: referencesOf(fields.get('references', Array.isArray, 'a list') ?? []),
    metadata: metadataOf(body, 'metadata') ?? null,
    ruleSet: ruleSetOf(body, 'ruleSet') ?? null,
    id: positive('id'),
    version: positive('version'),
    mustBeLatest: body['version'] === LATEST,
  }
}

export function configUpdateOf(body: Body): ConfigUpdate {
  const fields = new Fields(body, 'INVALID_COMPATIBILITY')
  fields.reject('aliasForDeks', 'This registry stores no encryption keys')
  fields.reject('validateRules', 'This registry stores rules without interpreting them')
  const given = {
    compatibilityLevel:
      fields.oneOf('compatibility', COMPATIBILITY_LEVELS) ?? fields.oneOf('compatibilityLevel', COMPATIBILITY_LEVELS),
    compatibilityPolicy: fields.oneOf('compatibilityPolicy', ['STRICT', 'LENIENT']),
    compatibilityGroup: fields.get('compatibilityGroup', isString, 'a string'),
    alias: fields.get('alias', isString, 'a string'),
    normalize: fields.get('normalize', isBoolean, 'true or false'),
    validateFields: fields.get('validateFields', isBoolean, 'true or false'),
    validateNewSchemas: fields.get('validateNewSchemas', isBoolean, 'true or false'),
    validateRules: fields.get('validateRules', isBoolean, 'true or false'),
    defaultMetadata: metadataOf(body, 'defaultMetadata'),
    overrideMetadata: metadataOf(body, 'overrideMetadata'),
    defaultRuleSet: ruleSetOf(body, 'defaultRuleSet'),
    overrideRuleSet: ruleSetOf(body, 'overrideRuleSet'),
  }
  const removed = Object.keys(given).filter(
    (name) => body[name === 'compatibilityLevel' ? 'compatibility' : name] === null,
  )
  return { ...Object.fromEntries(removed.map((name) => [name, null])), ...withoutOmitted<Config>(given) }
}

/**
 * Returns null for a body without a mode, which removes the mode. A body with only other fields is more likely a
 * mistake.
 */
export function modeOf(body: Body): string | null {
  const mode = new Fields(body, 'INVALID_MODE').oneOf('mode', MODES)
  if (mode !== undefined || 'mode' in body || Object.keys(body).length === 0) return mode ?? null
  throw new RegistryError('INVALID_MODE', `The field "mode" is missing: expected ${MODES.join(', ')}`)
}

function referencesOf(items: readonly unknown[]): Reference[] {
  if (items.length > REFERENCES_MAX)
    throw new RegistryError('TOO_LARGE', `A schema may have at most ${REFERENCES_MAX} references`)
  const names = new Set<string>()
  return items.map((item, index) => {
    const { name, subject, version } = isObject(item) ? item : ({} as Body)
    if (!isString(name) || !isString(subject) || !isInteger(version) || (version < 1 && version !== LATEST)) {
      const expected = `"name", "subject", and a "version" that is positive, or ${LATEST} for the latest`
      throw new RegistryError('INVALID_SCHEMA', `Invalid references[${index}]: expected ${expected}`)
    }
    if (names.has(name)) throw new RegistryError('INVALID_SCHEMA', `Invalid references: '${name}' is listed twice`)
    names.add(name)
    return { name, subject, version }
  })
}

/** Empty parts are dropped and sets are sorted, so that equal metadata yields the same schema id for all clients. */
function metadataOf(body: Body, name: string): Metadata | undefined {
  const given = new Fields(body, 'INVALID_SCHEMA').get(name, isObject, 'an object')
  if (given === undefined) return undefined
  const fields = new Fields(given, 'INVALID_SCHEMA')
  const sorted = (strings: readonly string[]): string[] => [...new Set(strings)].sort()
  const tags = Object.entries(fields.get('tags', isMapOf(isStrings), 'an object with lists of strings') ?? {})
  const parts = {
    tags: Object.fromEntries(tags.map(([path, names]) => [path, sorted(names)])),
    properties: fields.get('properties', isMapOf(isString), 'an object with strings') ?? {},
    sensitive: sorted(fields.get('sensitive', isStrings, 'a list of strings') ?? []),
  }
  return Object.fromEntries(Object.entries(parts).filter(([, part]) => Object.keys(part).length > 0))
}

function ruleSetOf(body: Body, name: string): RuleSet | undefined {
  const given = new Fields(body, 'INVALID_RULE_SET').get(name, isObject, 'an object')
  if (given === undefined) return undefined
  const fields = new Fields(given, 'INVALID_RULE_SET')
  const phases = RULE_PHASES.map((phase) => {
    const rules = fields.get(phase, Array.isArray, 'a list') ?? []
    const names = rules.map((rule) => (isRule(rule) ? rule['name'] : null))
    if (!names.every((one) => isString(one) && one !== '') || new Set(names).size < names.length) {
      const expected = 'rules with distinct names, whose fields are simple values, or lists or objects of strings'
      throw new RegistryError('INVALID_RULE_SET', `Invalid "${phase}": expected ${expected}`)
    }
    return [phase, rules.length === 0 ? undefined : rules.map(withoutOmitted)]
  })
  return withoutOmitted({ ...Object.fromEntries(phases), enableAt: fields.get('enableAt', isString, 'a string') })
}

/** Reads and validates the fields of one JSON object. All validation errors use the same error code. */
class Fields {
  readonly #object: Body
  readonly #kind: RegistryErrorKind

  constructor(object: Body, kind: RegistryErrorKind) {
    this.#object = object
    this.#kind = kind
  }

  get<T>(name: string, isValid: (value: unknown) => value is T, expected: string): T | undefined {
    const value = this.#object[name] ?? undefined
    if (value === undefined || isValid(value)) return value as T | undefined
    throw new RegistryError(this.#kind, `Invalid "${name}": expected ${expected}`)
  }

  /** Throws if an unsupported field has a value other than its default. */
  reject(name: string, reason: string): void {
    const value = this.#object[name]
    if (!value || (Array.isArray(value) && value.length === 0)) return
    throw new RegistryError(this.#kind, `The field "${name}" is not supported. ${reason}`)
  }

  /** Reads a field that must have one of the allowed values, ignoring case. */
  oneOf(name: string, allowed: readonly string[]): string | undefined {
    const isAllowed = (value: unknown): value is string => isString(value) && allowed.includes(value.toUpperCase())
    return this.get(name, isAllowed, `one of ${allowed.join(', ')}`)?.toUpperCase()
  }
}

function withoutOmitted<T>(object: object): T {
  return Object.fromEntries(Object.entries(object).filter(([, value]) => value !== undefined && value !== null)) as T
}

/** Checks that a value is a rule of bounded nesting depth. Rules are stored without further interpretation. */
function isRule(value: unknown): value is Body {
  const isField = (field: unknown): boolean =>
    field === null || typeof field !== 'object' || Object.values(field).every(isString)
  return isObject(value) && Object.values(value).every(isField)
}

function isString(value: unknown): value is string {
  return typeof value === 'string'
}

function isBoolean(value: unknown): value is boolean {
  return typeof value === 'boolean'
}

function isInteger(value: unknown): value is number {
  return Number.isInteger(value) && Math.abs(value as number) <= INT32_MAX
}

function isStrings(value: unknown): value is string[] {
  return Array.isArray(value) && value.every(isString)
}

function isMapOf<T>(isItem: (value: unknown) => value is T): (value: unknown) => value is Record<string, T> {
  return (value): value is Record<string, T> => isObject(value) && Object.values(value).every(isItem)
}
