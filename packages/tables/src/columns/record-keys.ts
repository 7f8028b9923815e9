/**
 * Gives the keys of one commit their text, by which the view of the newest rows compares them. The table remembers the
 * forms and the schemas of its keys, so that a change of either is reported once.
 */
import { hash } from 'node:crypto'
import type { ConsumerRecord } from '@ottla/client/consumer'
import { splitSchemaId } from '@ottla/schemas'
import { plainText } from '@ottla/schemas/display'
import { formText, hasSchemaId, type KeyField, type KeyForm, KeyForms, SchemaDecoders } from '@ottla/sql/columns'
import { jsonProperty } from '../table/progress.ts'
import type { TableState } from '../table/topic-table.ts'
import { JsonParser } from './json-parser.ts'
import { type DecoderOptions, REGISTRY_LAG_MS_MAX, requiredRegistry } from './record-decoder.ts'
import { Decimal, jsonOf, Members, Time, VALUES, type Value } from './values.ts'

const KEYS_PROPERTY = 'ottla.keys'
const SCHEMAS_MAX = 10
const DIGEST_LENGTH = 16
/** A larger key is data, and its form would inflate the table's metadata. */
const FORM_LENGTH_MAX = 2_000
const STRING_OR_SEPARATOR = /("(?:[^"\\]|\\.)*")|[,:]/g

interface KnownKeys {
  readonly forms: readonly KeyForm[]
  /** The ids in the registry, and the digests of the schemas in Connect's envelopes. */
  readonly schemas: readonly string[]
  /** Whether the first key was JSON with a space after each separator, as Python writes it. */
  readonly isSpaced?: true | undefined
}

export class RecordKeys {
  readonly #options: DecoderOptions
  readonly #known: KnownKeys
  readonly #forms: KeyForms
  readonly #schemas: Set<string>
  readonly #decoders: SchemaDecoders<Value>
  readonly #parser = new JsonParser()
  /**
   * Whether the subject TOPIC-key exists. If not, a key that resembles the wire format is probably a binary integer.
   */
  #hasSubject: boolean | null
  #isSpaced: KnownKeys['isSpaced']
  #hasWaited = false

  constructor(options: DecoderOptions & { readonly base: TableState }, valuesUseRegistry: () => boolean) {
    const { topic, format, registry, base } = options
    this.#options = options
    this.#known = jsonProperty<KnownKeys>(base.properties, KEYS_PROPERTY) ?? { forms: [], schemas: [] }
    this.#forms = new KeyForms(this.#known.forms)
    this.#schemas = new Set(this.#known.schemas)
    this.#isSpaced = this.#known.isSpaced
    const hasUsedRegistry = this.#known.schemas.some((schema) => schema.includes('/'))
    this.#hasSubject = format === 'auto' ? hasUsedRegistry || null : false
    const source = {
      ...requiredRegistry(registry),
      // Until a record has needed a registry, the cluster may have none.
      get isAssumed() {
        return registry.isAssumed && !hasUsedRegistry && !valuesUseRegistry()
      },
    }
    this.#decoders = new SchemaDecoders(source, {
      subject: `${topic}-key`,
      make: VALUES,
      keepsNanos: true,
      columns: null,
    })
  }

  /** Describes the forms that these keys have added to an earlier one, or returns null. */
  get formChange(): string | null {
    const [first, ...others] = this.#forms.forms
    const added = others.slice(Math.max(0, this.#known.forms.length - 1))
    return added.length === 0 ? null : `from ${formText(first!)} to ${added.map(formText).join(' and ')}`
  }

  get hasFurtherSchema(): boolean {
    return this.#schemas.size > Math.max(1, this.#known.schemas.length)
  }

  /** The table properties to commit with the records. */
  properties(): Record<string, string> {
    const known: KnownKeys = { forms: this.#forms.forms, schemas: [...this.#schemas], isSpaced: this.#isSpaced }
    return known.forms.length === 0 ? {} : { [KEYS_PROPERTY]: JSON.stringify(known) }
  }

  /**
   * Returns the text of a key that is not null, and whether that is what its bytes spell. If a schema must be loaded
   * first, returns a promise that the caller awaits before retrying.
   */
  textOf(record: ConsumerRecord): { readonly text: string; readonly isOwnText: boolean } | Promise<void> {
    const key = record.key!
    const decoded = this.#hasSubject !== false && hasSchemaId(record, 'key') ? this.#decoded(record) : null
    if (decoded instanceof Promise) return decoded
    if (decoded !== null) return { text: decoded, isOwnText: false }
    const text = plainText(key)
    const isRecord = text?.startsWith('{') === true
    const envelope = isRecord ? this.#decoders.envelope(key) : null
    if (envelope !== null) this.#addSchema(hash('sha256', envelope.schema()).slice(0, DIGEST_LENGTH))
    this.#forms.add(fieldsOf(envelope?.payload() ?? (isRecord ? this.#parsed(key) : null)))
    return { text: text ?? `0x${key.toString('hex')}`, isOwnText: text !== null }
  }

  #decoded({ key, headers }: ConsumerRecord): string | null | Promise<void> {
    if (this.#hasSubject === null) return this.#findSubject()
    try {
      const { schema, head, body } = splitSchemaId(key!, { part: 'key', headers })
      const decode = this.#decoders.get(schema)
      if (decode === undefined) return this.#load(schema)
      const decoded = decode(head, body)
      this.#addSchema(schema)
      return this.#spelled(decoded)
    } catch {
      return null
    }
  }

  /** A Buffer is JSON text. */
  #spelled(decoded: Value): string {
    const isJson = Buffer.isBuffer(decoded)
    const fields = fieldsOf(isJson ? this.#parsed(decoded) : decoded)
    if (fields.length === 0) {
      const json = this.#forms.addSingle(isJson ? { json: decoded.toString() } : described(decoded))
      return json.startsWith('"') ? JSON.parse(json) : json
    }
    if (isJson && this.#forms.forms.length === 0 && /^\{"[^"]*": /.test(decoded.toString())) this.#isSpaced = true
    const text = this.#forms.addRespelled(fields)
    return this.#isSpaced ? text.replace(STRING_OR_SEPARATOR, (token, string) => string ?? `${token} `) : text
  }

  #parsed(json: Buffer): Members | null {
    try {
      return this.#parser.parse(json)
    } catch {
      return null
    }
  }

  #addSchema(schema: string): void {
    if (this.#schemas.size < SCHEMAS_MAX) this.#schemas.add(schema)
  }

  async #findSubject(): Promise<void> {
    this.#hasSubject = await this.#decoders.loadSubject()
  }

  async #load(schema: string): Promise<void> {
    await this.#decoders.load(schema)
    if (this.#hasWaited || !this.#decoders.isUnknown(schema)) return
    this.#hasWaited = true
    await this.#options.timers.sleep(REGISTRY_LAG_MS_MAX)
    await this.#decoders.load(schema)
  }
}

function fieldsOf(key: Value): KeyField[] {
  if (!(key instanceof Members) || key.names.join().length > FORM_LENGTH_MAX) return []
  return key.values.map((value, i) => ({ name: key.names[i]!, ...described(value) }))
}

function described(value: Value): Omit<KeyField, 'name'> {
  return { json: jsonOf(value), is: value instanceof Decimal ? 'decimal' : value instanceof Time ? 'time' : undefined }
}
