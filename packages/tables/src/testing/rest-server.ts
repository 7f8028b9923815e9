/**
 * A REST catalog in memory, as an `HttpClient`. It checks requirements and applies updates by Iceberg's OpenAPI
 * document.
 */
import { isDeepStrictEqual } from 'node:util'
import type { HttpClient, OutgoingRequest } from '@ottla/base/http'
import type { Clock } from '@ottla/base/time'
import {
  changed,
  firstMetadata,
  type PartitionSpec,
  type Properties,
  parseJson,
  printJson,
  type Snapshot,
  type SnapshotId,
  type TableMetadata,
} from '../format/metadata.ts'
import type { Schema } from '../format/schema.ts'

export const CATALOG_URL = 'http://catalog.test/api'

type Json = Readonly<Record<string, unknown>>
type Answer = readonly [status: number, json: object]

export class RestServer {
  readonly tables = new Map<string, { readonly metadata: TableMetadata; readonly version: number }>()
  readonly namespaces = new Set<string>()
  readonly requests: OutgoingRequest[] = []
  /** Whether it keeps only the current snapshot of a table, without its parent, as Nessie does. */
  hasNoHistory = false
  readonly #clock: Clock
  #changes = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  readonly http: HttpClient = async (request) => {
    this.requests.push(request)
    const [status, json] = this.#answer(
      request.url,
      request.body === undefined ? null : (parseJson(request.body) as Json),
    )
    return { status, body: printJson(json) }
  }

  #answer({ pathname, searchParams }: URL, body: Json | null): Answer {
    if (pathname === '/api/v1/config') return [200, { defaults: { prefix: 'unused' }, overrides: { prefix: 'a%2Fb' } }]
    const [path, namespace, name] =
      /^\/api\/v1\/a%2Fb\/namespaces(?:\/([^/]+)\/tables(?:\/([^/]+))?)?$/.exec(pathname) ?? []
    if (path === undefined) return failure(400, 'No route')
    if (namespace === undefined) return this.#createNamespace((body!['namespace'] as string[]).join('%1F'))
    if (!this.namespaces.has(namespace)) return failure(404, 'No such namespace')
    if (name !== undefined) return this.#onTable(decodeURIComponent(name), body)
    if (body !== null) return this.#create(body)
    const [names, at] = [[...this.tables.keys()], Number(searchParams.get('pageToken'))]
    const identifiers = names.slice(at, at + 1).map((one) => ({ name: one }))
    return [200, { identifiers, 'next-page-token': at + 1 < names.length ? String(at + 1) : null }]
  }

  #createNamespace(namespace: string): Answer {
    if (this.namespaces.has(namespace)) return failure(409, 'The namespace exists')
    this.namespaces.add(namespace)
    return [200, {}]
  }

  #create(body: Json): Answer {
    const { name, schema, properties } = body as { name: string; schema: Schema; properties: Properties }
    if (typeof body['stage-create'] !== 'boolean') return failure(500, 'Nessie requires stage-create')
    if (this.tables.has(name)) return failure(409, 'The table exists')
    const uuid = `${String(this.#changes).padStart(8, '0')}-0000-4000-8000-000000000000`
    const table = { schema, spec: body['partition-spec'] as PartitionSpec, properties }
    return this.#store(name, firstMetadata(table, { uuid, location: `s3://lake/${name}`, nowMs: this.#clock.wallMs() }))
  }

  #onTable(name: string, body: Json | null): Answer {
    const table = this.tables.get(name)
    if (table === undefined) return failure(404, 'No such table')
    let { metadata } = table
    if (body === null) return [200, { metadata, 'metadata-location': String(table.version) }]
    if (!(body['requirements'] as Json[]).every((one) => holds(one, metadata)))
      return failure(409, 'A requirement failed')
    let addedId: number | undefined
    for (const update of body['updates'] as Json[]) {
      // Iceberg's Java library does not add a schema that the table has had before.
      if (update['action'] === 'add-schema') {
        const schema = update['schema'] as Schema
        if (metadata.schemas.some((one) => isDeepStrictEqual(one.fields, schema.fields))) continue
        addedId = schema['schema-id']
      }
      if (update['action'] === 'set-current-schema') {
        const id = update['schema-id'] === -1 ? addedId : (update['schema-id'] as number)
        if (id === undefined) return failure(400, 'No schema has been added')
        metadata = { ...metadata, 'current-schema-id': id }
      }
      const snapshot = update['snapshot'] as Snapshot | undefined
      // Iceberg's Java library has reported this as a bad request, and not as a conflict.
      if (snapshot && snapshot['sequence-number'] <= metadata['last-sequence-number'])
        return failure(400, 'Old sequence number')
      metadata = updated(metadata, update, this.#clock.wallMs())
    }
    return this.#store(name, metadata)
  }

  #store(name: string, given: TableMetadata): Answer {
    const head = given.snapshots.slice(-1).map(({ 'parent-snapshot-id': _, ...rest }) => rest)
    const metadata = this.hasNoHistory
      ? { ...given, snapshots: head, 'snapshot-log': given['snapshot-log']?.slice(-1) ?? [] }
      : given
    this.tables.set(name, { metadata, version: ++this.#changes })
    return this.#onTable(name, null)
  }
}

function failure(code: number, message: string): Answer {
  return [code, { error: { code, message, type: 'Exception' } }]
}

function holds(requirement: Json, metadata: TableMetadata): boolean {
  switch (requirement['type']) {
    case 'assert-table-uuid':
      return requirement['uuid'] === metadata['table-uuid']
    case 'assert-ref-snapshot-id':
      return requirement['snapshot-id'] === (metadata.refs[requirement['ref'] as string]?.['snapshot-id'] ?? null)
    case 'assert-current-schema-id':
      return requirement['current-schema-id'] === metadata['current-schema-id']
    default:
      return requirement['last-assigned-field-id'] === metadata['last-column-id']
  }
}

function updated(metadata: TableMetadata, update: Json, nowMs: number): TableMetadata {
  const removals = ((update['removals'] ?? []) as string[]).map((key) => [key, null])
  const refs = update['action'] === 'remove-snapshot-ref' ? [update['ref-name'] as string] : []
  const change = {
    ...(update['action'] === 'add-snapshot' && { snapshot: update['snapshot'] as Snapshot }),
    schema: update['schema'] as Schema | undefined,
    properties: { ...(update['updates'] as Properties), ...Object.fromEntries(removals) },
    expired: { snapshots: (update['snapshot-ids'] ?? []) as SnapshotId[], refs },
  }
  return changed(metadata, change, nowMs)
}
