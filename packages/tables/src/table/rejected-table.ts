/**
 * The table of a topic's rejected records. Two tables cannot be committed atomically, so the topic's table decides for
 * both: its commit names a batch of rejected files, and any writer then delivers that batch to this table. The README
 * has the invariant.
 */
import type { DataFile } from '../format/data-file.ts'
import { listedFile, type ManifestSource } from '../format/manifests.ts'
import {
  type Change,
  currentSchema,
  currentSnapshot,
  numberProperty,
  printJson,
  type TableMetadata,
} from '../format/metadata.ts'
import { standingOf } from './file-names.ts'
import { IcebergTable } from './iceberg-table.ts'
import { jsonProperty, lastForeignChange } from './progress.ts'
import { storedFilesOf } from './stored-files.ts'
import type { Append, EmptyFile, Layout, RejectedRecords } from './topic-table.ts'

/** In the topic's table: the batch of its last commit of offsets, if that has one. */
const BATCH = 'ottla.rejected-batch'
/** In this table: the UUID of the topic's table, and the sequence number of the last batch that was delivered. */
const SOURCE = 'ottla.rejected-from'
const DELIVERED = 'ottla.delivered'
const COLUMNS_FILE = 'columns.parquet'

interface Batch {
  /** The sequence number of the commit in the topic's table. */
  readonly sequence: number
  /** The UUID of the table for which the files were written. */
  readonly table: string
  readonly manifest: string
  readonly files: number
  readonly rows: number
  /**
   * If the commit has read all rejected records again: the sequence number of the version whose place this batch takes.
   */
  readonly replaces?: number
}

export function rejectedName(name: string): string {
  return `${name}_rejected`
}

export function isRejectedFrom(rejected: TableMetadata, source: TableMetadata): boolean {
  return rejected.properties[SOURCE] === source['table-uuid']
}

/**
 * The batch that `source` has committed, and that `rejected` still lacks. The batch of a dropped table is gone with it.
 * A replacing batch would undo a deletion since its commit, and is then left out: the table has its records already,
 * and the next retry removes the others.
 */
export function undelivered(source: TableMetadata, rejected: TableMetadata): Batch | null {
  const batch = jsonProperty<Batch>(source.properties, BATCH)
  if (batch?.table !== rejected['table-uuid']) return null
  const { replaces } = batch
  if (replaces !== undefined && lastForeignChange(rejected, { sequence: replaces }) > replaces) return null
  return batch.sequence > (numberProperty(rejected, DELIVERED) ?? 0) ? batch : null
}

export class RejectedTable {
  readonly #source: IcebergTable
  readonly #layout: Layout
  #table: IcebergTable | null = null
  /** The last batch that is known to be delivered. */
  #delivered: string | undefined

  constructor(source: IcebergTable, layout: Layout) {
    this.#source = source
    this.#layout = layout
  }

  /** Loads the table. Users may drop it at any time, to be rid of its records. */
  async find(): Promise<IcebergTable | null> {
    const { name, ports, metadata } = this.#source
    if (await this.#table?.exists()) return this.#table
    const found = await IcebergTable.find(rejectedName(name), ports)
    this.#table = found !== null && isRejectedFrom(found.metadata, metadata) ? found : null
    return this.#table
  }

  async findOrCreate(): Promise<IcebergTable> {
    const { name, ports, metadata } = this.#source
    const layout = { ...this.#layout, properties: { ...this.#layout.properties, [SOURCE]: metadata['table-uuid'] } }
    const table = (await this.find()) ?? (await IcebergTable.findOrCreate(rejectedName(name), layout, ports))
    if (!isRejectedFrom(table.metadata, metadata)) {
      const owner = SOURCE in table.metadata.properties ? `an earlier table "${name}"` : 'something else'
      throw table.unusable(
        `it is needed for the rejected records of "${name}", but belongs to ${owner}. Drop or rename it`,
      )
    }
    table.checkWritable()
    this.#table = table
    return table
  }

  /**
   * Creates the table for a view. A reader of its folder takes the columns from a Parquet file, and fails if there is
   * none. No snapshot lists this file, and the sweep leaves a file with such a name alone.
   */
  async createEmpty(emptyFile: EmptyFile): Promise<IcebergTable> {
    const table = await this.findOrCreate()
    await table.ports.storage.write(table.folder('data') + COLUMNS_FILE, emptyFile(currentSchema(table.metadata)))
    return table
  }

  async records(): Promise<RejectedRecords | null> {
    const table = await this.find()
    if (table === null) return null
    const { metadata } = table
    const stored = await Array.fromAsync(storedFilesOf(table, metadata))
    if (stored.length === 0) return null
    const snapshotId = currentSnapshot(metadata)!['snapshot-id']
    return { snapshotId, schema: currentSchema(metadata), files: table.dataFiles(), stored }
  }

  /** Makes sure that this table has the batch of `source`. */
  async deliver(source: TableMetadata): Promise<void> {
    const text = source.properties[BATCH]
    if (text === this.#delivered) return
    // A reset of the catalog's branch can bring back an earlier batch, and take back its delivery.
    this.#delivered = undefined
    if (text === undefined) return
    // A catalog may report a table as missing to one who may not see it. Only a new table proves that the old one is
    // gone.
    const table = await this.findOrCreate()
    await table.commit(async (base) => {
      const batch = undelivered(source, base)
      if (batch === null) return null
      const files = Array.from(await table.entries(manifestOf(batch)), (entry) => entry.data_file)
      const snapshot = await table['replaces' in batch ? 'overwriteSnapshot' : 'appendSnapshot'](
        table.draft(base),
        files,
      )
      return { snapshot, properties: { [DELIVERED]: String(batch.sequence) } }
    })
    this.#delivered = text
  }

  /**
   * Returns the properties with which the next snapshot of `source` commits these files, or null if it may not. They
   * replace the previous batch, so that one is delivered first.
   */
  async prepare(
    source: TableMetadata,
    { rejectedFiles: files = [], retried }: Append,
  ): Promise<Change['properties'] | null> {
    await this.deliver(source)
    if (files.length === 0 && retried === undefined) return { [BATCH]: null }
    const table = await this.findOrCreate()
    const { metadata } = table
    if (files.some(({ path }) => standingOf(path, { table: metadata, source }) !== 'pending')) return null
    // Another engine may have deleted some of the records that were read again.
    if (retried !== undefined && currentSnapshot(metadata)?.['snapshot-id'] !== retried.snapshotId) return null
    const manifest = await table.writeManifest(table.draft(metadata), { added: files.map(listedFile), source })
    const batch: Batch = {
      sequence: source['last-sequence-number'] + 1,
      table: metadata['table-uuid'],
      manifest: manifest.manifest_path,
      files: files.length,
      rows: manifest.added_rows_count,
      ...(retried && { replaces: metadata['last-sequence-number'] }),
    }
    return { [BATCH]: printJson(batch) }
  }

  async discard(files: readonly DataFile[]): Promise<void> {
    await this.#table?.discard(files)
  }
}

/** Only the files of this manifest are used. The delivery gives them their snapshot and their sequence numbers. */
function manifestOf({ manifest, files }: Batch): ManifestSource {
  return {
    manifest_path: manifest,
    sequence_number: 0,
    added_snapshot_id: 0,
    added_files_count: files,
    existing_files_count: 0,
  }
}
