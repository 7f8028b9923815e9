/** Opens the tables of a warehouse or of a REST catalog. */
import { errorMessageOf, type Random } from '@ottla/base'
import { type HttpClient, httpRequest } from '@ottla/base/http'
import { makeSharedDirectory } from '@ottla/base/objects/directory'
import type { Clock, Timers } from '@ottla/base/time'
import type { Catalog } from '../catalog/catalog.ts'
import { RestCatalog } from '../catalog/rest-catalog.ts'
import { type RestAccess, RestClient } from '../catalog/rest-client.ts'
import { directoryOf, type OpenStore, Storage, warehouseOf } from '../catalog/storage.ts'
import { WarehouseCatalog } from '../catalog/warehouse-catalog.ts'
import { totalsOf } from '../format/manifests.ts'
import { currentSchema, currentSnapshot } from '../format/metadata.ts'
import { TableError } from '../format/table-error.ts'
import { IcebergTable, type TablePorts } from './iceberg-table.ts'
import { progressIn, TOPIC } from './progress.ts'
import { isRejectedFrom, RejectedTable, rejectedName, undelivered } from './rejected-table.ts'
import { rollbackOf } from './rollback.ts'
import { stateOf, TableWriter } from './table-writer.ts'
import type { TableStatus, Tables } from './topic-table.ts'

export interface TablesOptions {
  /**
   * A directory, or the URL of a store. With a catalog it is the catalog's name for a warehouse, and may be omitted.
   * The options after a `?` then apply to the stores of all tables.
   */
  readonly warehouse?: string | undefined
  /** Dots separate the levels of the namespace. */
  readonly catalog?: (RestAccess & { readonly namespace: string }) | undefined
  /** Opens any store other than a directory. */
  readonly openStore: OpenStore
  /** Whether a missing directory stays missing. */
  readonly isReadOnly?: boolean | undefined
  readonly clock: Clock
  readonly timers: Pick<Timers, 'sleep'>
  readonly random: Random
  readonly http?: HttpClient | undefined
}

/** Rejects with TableError if an option is invalid. It contacts neither the catalog nor the store. */
export async function openTables(options: TablesOptions): Promise<Tables> {
  const { clock, timers, random } = options
  const { catalog, storage } = await catalogOf(options)
  const ports = { catalog, storage, clock, timers, random }
  return {
    open: (name, open) => TableWriter.open(name, open, { ...ports, signal: open.signal }),
    list: () => catalog.list(),
    status: (name) => statusOf(name, ports),
    async find(name) {
      const metadata = (await catalog.load(name))?.metadata
      return metadata?.properties[TOPIC] === undefined
        ? null
        : { location: metadata.location, state: stateOf(metadata) }
    },
    async rejectedOf(name, { layout, emptyFile }) {
      const table = await IcebergTable.find(name, ports)
      if (table === null) throw new TableError(`The table "${name}" was dropped`, 'unusable')
      const found = await IcebergTable.find(rejectedName(name), ports)
      const { metadata } = found ?? (await new RejectedTable(table, layout).createEmpty(emptyFile))
      if (!isRejectedFrom(metadata, table.metadata)) return null
      return { location: metadata.location, schema: currentSchema(metadata) }
    },
    [Symbol.asyncDispose]: () => storage[Symbol.asyncDispose](),
  }
}

async function catalogOf(options: TablesOptions): Promise<{ catalog: Catalog; storage: Storage }> {
  const { warehouse = '', catalog: access, openStore, clock, timers, random, http = httpRequest } = options
  if (access !== undefined) {
    const [, name, storeOptions] = /^([^?]*)(.*)$/s.exec(warehouse)!
    const catalog = new RestCatalog(new RestClient(access, { http, clock }), {
      ...access,
      warehouse: name || undefined,
      clock,
      timers,
    })
    return { catalog, storage: new Storage(openStore, storeOptions) }
  }
  if (warehouse === '') throw new TableError('Cannot open tables without a warehouse or a catalog', 'denied')
  const { uri, options: storeOptions } = warehouseOf(warehouse)
  const directory = directoryOf(uri)
  if (directory !== null && options.isReadOnly !== true) {
    await makeSharedDirectory(directory).catch((cause: unknown) => {
      throw new TableError(`Cannot create the warehouse "${warehouse}": ${errorMessageOf(cause)}`, 'denied', { cause })
    })
  }
  const storage = new Storage(openStore, storeOptions)
  return { catalog: new WarehouseCatalog(uri, { storage, clock, random }), storage }
}

async function statusOf(name: string, ports: TablePorts): Promise<TableStatus | null> {
  const table = await IcebergTable.find(name, ports)
  const topic = table?.metadata.properties[TOPIC]
  if (table === null || topic === undefined) return null
  const { metadata } = table
  const head = currentSnapshot(metadata)
  const status = {
    name,
    location: metadata.location,
    topic,
    ...progressIn(metadata.properties),
    properties: metadata.properties,
    snapshots: metadata.snapshots.length,
    committedMs: head?.['timestamp-ms'] ?? null,
  }
  try {
    table.checkWritable()
    const manifests = await table.manifests(head)
    const { rows, dataFiles } = totalsOf(manifests)
    const problem = (await rollbackOf(table, metadata))?.error.message ?? null
    return {
      ...status,
      rows,
      dataFiles,
      manifests: manifests.length,
      rejectedRows: await rejectedRowsOf(table),
      problem,
    }
  } catch (error) {
    if (!(error instanceof TableError && error.failure === 'unusable')) throw error
    const [rows, dataFiles] = ['total-records', 'total-data-files'].map((total) => Number(head?.summary?.[total] ?? 0))
    return { ...status, rows: rows!, dataFiles: dataFiles!, manifests: 0, rejectedRows: 0, problem: error.message }
  }
}

/** Includes a batch that is committed, but not yet delivered. */
async function rejectedRowsOf({ name, ports, metadata: source }: IcebergTable): Promise<number> {
  const table = await IcebergTable.find(rejectedName(name), ports)
  if (table === null || !isRejectedFrom(table.metadata, source)) return 0
  const { rows } = totalsOf(await table.manifests(currentSnapshot(table.metadata)))
  const batch = undelivered(source, table.metadata)
  return (batch?.replaces === undefined ? rows : 0) + (batch?.rows ?? 0)
}
