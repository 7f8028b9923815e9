/** The tables of one namespace in a catalog that implements Iceberg's REST API. The catalog chooses their locations. */
import type { Clock, Timers } from '@ottla/base/time'
import {
  type Change,
  changed,
  hasSchema,
  mainAt,
  metadataFrom,
  type NewTable,
  type TableMetadata,
} from '../format/metadata.ts'
import { TableError } from '../format/table-error.ts'
import type { Catalog, TableVersion } from './catalog.ts'
import { RegisteredCopies, type SweptTable } from './registered-copies.ts'
import type { Reply, RestClient } from './rest-client.ts'

const NOT_FOUND = 404
const CONFLICT = 409
/** The statuses with which a catalog hides a table, or says that it is not one of Iceberg. */
const NO_TABLE = [400, 403, NOT_FOUND]
/** It ends a listing whose catalog always names a next page. */
const PAGES_MAX = 10_000

interface RestCatalogOptions {
  /** Dots separate its levels. */
  readonly namespace: string
  readonly warehouse?: string | undefined
  readonly clock: Clock
  readonly timers: Pick<Timers, 'sleep'>
}

interface Paths {
  readonly namespaces: string
  readonly tables: string
}

export class RestCatalog implements Catalog {
  readonly #client: RestClient
  readonly #levels: readonly string[]
  readonly #warehouse: string | undefined
  readonly #copies: RegisteredCopies
  #paths: Paths | null = null

  /** Throws TableError if the namespace is invalid. */
  constructor(client: RestClient, { namespace, warehouse, clock, timers }: RestCatalogOptions) {
    this.#client = client
    this.#copies = new RegisteredCopies({
      clock,
      timers,
      list: () => this.list(),
      uuidOf: (name) => this.#uuidOf(name),
      load: (name) => this.load(name),
    })
    this.#levels = namespace.split('.')
    this.#warehouse = warehouse
    if (this.#levels.includes(''))
      throw new TableError(`Cannot use the namespace "${namespace}": a level is empty`, 'denied')
  }

  fullName(name: string): string {
    return [...this.#levels, name].join('.')
  }

  async list(): Promise<string[]> {
    const { tables } = await this.#configured()
    const names: string[] = []
    let query = ''
    for (let page = 0; page < PAGES_MAX; page++) {
      const { json } = await this.#client.send(tables + query, { expected: [NOT_FOUND] })
      for (const { name } of (json['identifiers'] ?? []) as { name: string }[]) names.push(name)
      if (!json['next-page-token']) return names.sort()
      query = `?pageToken=${encodeURIComponent(String(json['next-page-token']))}`
    }
    throw new TableError(`Cannot list the tables: the catalog has sent ${PAGES_MAX} pages`, 'unavailable')
  }

  async load(name: string): Promise<TableVersion | null> {
    const reply = await this.#client.send(await this.#pathOf(name), { expected: [NOT_FOUND] })
    if (reply.status !== NOT_FOUND) return versionIn(reply, name)
    if (reply.json['error'] !== undefined) return null
    throw new TableError(`Cannot load the table "${name}": status 404, but not from a catalog`, 'unavailable')
  }

  async create(name: string, { schema, spec, properties }: NewTable): Promise<void> {
    const { namespaces, tables } = await this.#configured()
    // Nessie requires `stage-create`, which the API makes optional.
    const body = {
      name,
      schema,
      'partition-spec': spec,
      'stage-create': false,
      properties: { ...properties, 'format-version': '2' },
    }
    if ((await this.#client.send(tables, { body, expected: [NOT_FOUND, CONFLICT] })).status !== NOT_FOUND) return
    for (let count = 1; count <= this.#levels.length; count++) {
      const namespace = { namespace: this.#levels.slice(0, count), properties: {} }
      await this.#client.send(namespaces, { body: namespace, expected: [CONFLICT] })
    }
    await this.#client.send(tables, { body, expected: [CONFLICT] })
  }

  async commit(name: string, { metadata }: TableVersion, change: Change): Promise<TableVersion | null> {
    const body = {
      identifier: { namespace: this.#levels, name },
      requirements: requirementsOf(metadata, change),
      updates: updatesOf(metadata, change),
    }
    const reply = await this.#client.send(await this.#pathOf(name), { body, expected: [CONFLICT] })
    return reply.status === CONFLICT ? null : versionIn(reply, name)
  }

  copiesOf(table: SweptTable): Promise<TableMetadata[]> {
    return this.#copies.of(table)
  }

  async #uuidOf(name: string): Promise<string | undefined> {
    const { status, json } = await this.#client.send(`${await this.#pathOf(name)}?snapshots=refs`, {
      expected: NO_TABLE,
    })
    if ((json['metadata'] ?? json['error']) === undefined)
      throw new TableError(`Cannot load the table "${name}": status ${status}, but not from a catalog`, 'unavailable')
    return (json['metadata'] as Partial<TableMetadata> | undefined)?.['table-uuid']
  }

  async #pathOf(name: string): Promise<string> {
    return `${(await this.#configured()).tables}/${encodeURIComponent(name)}`
  }

  async #configured(): Promise<Paths> {
    if (this.#paths !== null) return this.#paths
    const query = this.#warehouse === undefined ? '' : `?warehouse=${encodeURIComponent(this.#warehouse)}`
    const { defaults, overrides } = (await this.#client.send(`config${query}`)).json
    if (defaults === undefined && overrides === undefined) {
      throw new TableError(
        'Cannot use the catalog: /v1/config is not that of an Iceberg REST catalog. Check its URL',
        'denied',
      )
    }
    // The catalog sends both settings in their encoded form.
    const config: Record<string, string | undefined> = { ...(defaults as object), ...(overrides as object) }
    const namespaces = config['prefix'] ? `${config['prefix'].replace(/^\/|\/$/g, '')}/namespaces` : 'namespaces'
    const namespace = this.#levels.map(encodeURIComponent).join(config['namespace-separator'] ?? '%1F')
    this.#paths = { namespaces, tables: `${namespaces}/${namespace}/tables` }
    return this.#paths
  }
}

function versionIn({ json }: Reply, name: string): TableVersion {
  if (json['metadata'] === undefined) {
    throw new TableError(`Cannot load the table "${name}": the catalog's response has no metadata`, 'unavailable')
  }
  const metadata = metadataFrom(() => json['metadata'], `the metadata of the table "${name}"`)
  return { metadata, tag: `${json['metadata-location']} ${metadata['last-updated-ms']}` }
}

/** The last sequence number needs no requirement: a catalog refuses a snapshot whose number is not above it. */
function requirementsOf(base: TableMetadata, { schema, expired }: Change): object[] {
  const refs = new Set(['main', ...(expired === undefined ? [] : Object.keys(base.refs))])
  const ofSchema = [
    { type: 'assert-current-schema-id', 'current-schema-id': base['current-schema-id'] },
    { type: 'assert-last-assigned-field-id', 'last-assigned-field-id': base['last-column-id'] },
  ]
  return [
    { type: 'assert-table-uuid', uuid: base['table-uuid'] },
    ...Array.from(refs, (ref) => ({
      type: 'assert-ref-snapshot-id',
      ref,
      'snapshot-id': base.refs[ref]?.['snapshot-id'] ?? null,
    })),
    ...(schema === undefined ? [] : ofSchema),
  ]
}

function updatesOf(base: TableMetadata, { snapshot, schema, properties = {}, expired }: Change): object[] {
  const updates: object[] = []
  if (schema !== undefined && hasSchema(base, schema)) {
    updates.push({ action: 'set-current-schema', 'schema-id': schema['schema-id'] })
  } else if (schema !== undefined) {
    const lastColumnId = changed(base, { schema }, 0)['last-column-id']
    // The id -1 means the schema that was just added.
    updates.push(
      { action: 'add-schema', schema, 'last-column-id': lastColumnId },
      { action: 'set-current-schema', 'schema-id': -1 },
    )
  }
  if (snapshot !== undefined) {
    updates.push(
      { action: 'add-snapshot', snapshot },
      { action: 'set-snapshot-ref', 'ref-name': 'main', ...mainAt(base, snapshot) },
    )
  }
  for (const ref of expired?.refs ?? []) updates.push({ action: 'remove-snapshot-ref', 'ref-name': ref })
  // Catalogs on older versions of Iceberg's Java library accept only one id in each update.
  for (const id of expired?.snapshots ?? []) updates.push({ action: 'remove-snapshots', 'snapshot-ids': [id] })
  const set = Object.entries(properties).filter(([, value]) => value !== null)
  const removals = Object.keys(properties).filter((key) => properties[key] === null && key in base.properties)
  if (set.length > 0) updates.push({ action: 'set-properties', updates: Object.fromEntries(set) })
  if (removals.length > 0) updates.push({ action: 'remove-properties', removals })
  return updates
}
