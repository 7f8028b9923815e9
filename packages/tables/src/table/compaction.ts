/** Merges the small data files that Ottla wrote, and small or misnamed manifests, in one `replace` snapshot. */
import { assert } from '@ottla/base'
import { DAY_MS } from '@ottla/base/time'
import type { DataFile } from '../format/data-file.ts'
import { DATA, listedFile, liveEntries, type ManifestFile, namesDayAsSpec } from '../format/manifests.ts'
import { currentSchema, currentSnapshot, daySpec, numberProperty, type TableMetadata } from '../format/metadata.ts'
import { isOwn, standingOf } from './file-names.ts'
import type { IcebergTable } from './iceberg-table.ts'
import { mayDeleteFrom, plannedManifests, plannedMerges, type SmallFile, smallBytes } from './merge-plan.ts'
import { marked } from './progress.ts'
import type { MaintenanceResult, MergeFiles } from './topic-table.ts'

const TARGET_BYTES = 128 * 1024 * 1024
/** A past day that has got no file for this long is merged completely. */
const CLOSED_AFTER_MS = 3_600_000

interface Merge {
  readonly inputs: readonly SmallFile[]
  readonly outputs: readonly DataFile[]
}

interface Examined {
  /** Only Ottla's. */
  readonly smallFiles: readonly SmallFile[]
  /** Whether Ottla wrote the manifest with another name for the partition field than the spec has, as 0.5.0 did. */
  readonly isMisnamed: boolean
}

export class Compaction {
  readonly table: IcebergTable
  readonly #check: (base: TableMetadata) => Promise<void>
  /** The manifests of the last snapshot that was examined. Manifests never change. */
  #known = { targetBytes: 0, manifests: new Map<string, Examined>() }

  /** `check` rejects if a version must not be changed. */
  constructor(table: IcebergTable, check: (base: TableMetadata) => Promise<void>) {
    this.table = table
    this.#check = check
  }

  async run(
    metadata: TableMetadata,
    mergeFiles: MergeFiles,
  ): Promise<Pick<MaintenanceResult, 'mergedFiles' | 'mergedManifests'>> {
    const { table } = this
    const merges: Merge[] = []
    let done = { mergedFiles: 0, mergedManifests: 0 }
    try {
      for (const inputs of plannedMerges(await this.#mergeable(metadata), this.#rules(metadata))) {
        table.ports.signal?.throwIfAborted()
        const outputs = await mergeFiles({
          inputs,
          day: inputs[0]!.day,
          schema: currentSchema(metadata),
          files: table.dataFiles(),
        })
        merges.push({ inputs, outputs })
        assert(rowsOf(outputs) === rowsOf(inputs), `A merge of ${rowsOf(inputs)} rows has written ${rowsOf(outputs)}`)
      }
      if (merges.length === 0 && (await this.#groups(metadata, [])).length === 0) return done
      const committed = await table.commit(async (base) => {
        await this.#check(base)
        const valid = await this.#stillValid(merges, base)
        const inputs = valid.flatMap((merge) => merge.inputs)
        const groups = await this.#groups(base, inputs)
        if (groups.length === 0) return null
        done = { mergedFiles: inputs.length, mergedManifests: groups.flat().length }
        const added = valid.flatMap((merge) => merge.outputs.map(listedFile))
        const removed = new Set(inputs.map(({ path }) => path))
        return { snapshot: await table.replaceSnapshot(marked(table.draft(base)), { groups, added, removed }) }
      })
      return committed === null ? { mergedFiles: 0, mergedManifests: 0 } : done
    } finally {
      await table.discard(merges.flatMap((merge) => merge.outputs))
    }
  }

  #rules(metadata: TableMetadata) {
    const nowMs = this.table.ports.clock.wallMs()
    const recent = metadata.snapshots.filter((one) => one['timestamp-ms'] > nowMs - CLOSED_AFTER_MS)
    return {
      targetBytes: targetBytesOf(metadata),
      today: Math.floor(nowMs / DAY_MS),
      recentSequence: recent.reduce((least, one) => Math.min(least, one['sequence-number']), Number.POSITIVE_INFINITY),
    }
  }

  async #rewritable(metadata: TableMetadata): Promise<ManifestFile[]> {
    const manifests = await this.table.manifests(currentSnapshot(metadata))
    const specId = daySpec(metadata)['spec-id']
    return manifests.filter((one) => one.content === DATA && one.partition_spec_id === specId)
  }

  async #examine(metadata: TableMetadata): Promise<Map<string, Examined>> {
    const known = { targetBytes: targetBytesOf(metadata), manifests: new Map<string, Examined>() }
    for (const manifest of await this.#rewritable(metadata)) {
      const path = manifest.manifest_path
      const cached = known.targetBytes === this.#known.targetBytes ? this.#known.manifests.get(path) : undefined
      known.manifests.set(path, cached ?? (await this.#read(manifest, metadata)))
    }
    this.#known = known
    return known.manifests
  }

  async #read(manifest: ManifestFile, metadata: TableMetadata): Promise<Examined> {
    const { manifest_path: listedIn } = manifest
    const content = await this.table.ports.storage.read(listedIn)
    const smallFiles: SmallFile[] = []
    for (const { data_file: file, sequence_number: sequence } of liveEntries(content, manifest)) {
      const { file_path: path, record_count: rows, file_size_in_bytes: bytes, partition } = file
      if (bytes >= smallBytes(targetBytesOf(metadata)) || !isOwn(path, metadata)) continue
      smallFiles.push({ path, day: partition.day ?? null, rows, bytes, sequence, manifest: listedIn })
    }
    const isMisnamed =
      isOwn(listedIn, metadata) && !namesDayAsSpec(content, { spec: daySpec(metadata), path: listedIn })
    return { smallFiles, isMisnamed }
  }

  async #mergeable(metadata: TableMetadata): Promise<SmallFile[]> {
    const files = [...(await this.#examine(metadata)).values()].flatMap(({ smallFiles }) => smallFiles)
    const deletes = (await this.table.manifests(currentSnapshot(metadata))).filter(({ content }) => content !== DATA)
    const specId = daySpec(metadata)['spec-id']
    return files.filter((file) => !deletes.some((one) => mayDeleteFrom(one, file, specId)))
  }

  /** The groups of manifests to rewrite, if these files are merged. */
  async #groups(metadata: TableMetadata, inputs: readonly SmallFile[]): Promise<ManifestFile[][]> {
    const touched = new Set(inputs.map((file) => file.manifest))
    for (const [path, { isMisnamed }] of await this.#examine(metadata)) if (isMisnamed) touched.add(path)
    return plannedManifests(await this.#rewritable(metadata), touched)
  }

  /**
   * While the files were merged, another writer may have replaced an input, deleted rows from it, or moved it to
   * another manifest.
   */
  async #stillValid(merges: readonly Merge[], base: TableMetadata): Promise<Merge[]> {
    const current = new Map((await this.#mergeable(base)).map((file) => [file.path, file]))
    return merges
      .filter(({ inputs }) => inputs.every(({ path }) => current.has(path)))
      .filter(({ outputs }) => outputs.every(({ path }) => standingOf(path, { table: base }) === 'pending'))
      .map(({ inputs, outputs }) => ({ inputs: inputs.map(({ path }) => current.get(path)!), outputs }))
  }
}

function targetBytesOf(metadata: TableMetadata): number {
  return numberProperty(metadata, 'write.target-file-size-bytes') ?? TARGET_BYTES
}

function rowsOf(files: readonly { readonly rows: number }[]): number {
  return files.reduce((sum, { rows }) => sum + rows, 0)
}
