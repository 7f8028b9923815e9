/**
 * Chooses the data files and manifests to merge. Both are merged in tiers: only with others of the same order of
 * magnitude, and only when there are enough of those. So a row is copied a few times, and not once for each commit that
 * follows it.
 */
import { liveFiles, type ManifestFile } from '../format/manifests.ts'

export interface SmallFile {
  readonly path: string
  readonly day: number | null
  readonly rows: number
  readonly bytes: number
  /** The data sequence number. */
  readonly sequence: number
  /** The path of the manifest that lists it. */
  readonly manifest: string
}

export interface MergeRules {
  readonly targetBytes: number
  readonly today: number
  /** A day before today is closed unless it has a small file with at least this sequence number. */
  readonly recentSequence: number
}

const TIER_FILES = 10
/** More than `TIER_FILES`, because a merge of data files also merges their manifests. */
const TIER_MANIFESTS = 30
const MERGE_FILES_MAX = 100
/** The bounds of the work for one commit. The bytes are a multiple of the target size. */
const COMMIT_FILES_MAX = 1_000
const COMMIT_TARGETS_MAX = 4
const MANIFEST_BYTES_MAX = 4 * 1024 * 1024

/** A file of this size or more is left as it is. */
export function smallBytes(targetBytes: number): number {
  return targetBytes / 8
}

/** Returns groups of at least two files of one day. A closed day has a single tier. */
export function plannedMerges(
  files: readonly SmallFile[],
  { targetBytes, today, recentSequence }: MergeRules,
): SmallFile[][] {
  const merges: SmallFile[][] = []
  for (const [day, ofDay] of Map.groupBy(
    files.toSorted((a, b) => a.sequence - b.sequence),
    (file) => file.day,
  )) {
    const isClosed = (day ?? 0) < today && ofDay.every(({ sequence }) => sequence < recentSequence)
    const tiers = isClosed ? [ofDay] : fullTiers(ofDay, { sizeOf: (file) => file.rows, count: TIER_FILES })
    const limits = { bytesOf: (file: SmallFile) => file.bytes, bytesMax: targetBytes, countMax: MERGE_FILES_MAX }
    merges.push(...tiers.flatMap((tier) => packed(tier, limits)).filter((group) => group.length > 1))
  }
  let count = 0
  let bytes = 0
  return merges.filter((group) => {
    count += group.length
    bytes += group.reduce((sum, file) => sum + file.bytes, 0)
    return count <= COMMIT_FILES_MAX && bytes <= COMMIT_TARGETS_MAX * targetBytes
  })
}

/** Returns groups of manifests, each of which becomes one. Those in `touched` must be rewritten in any case. */
export function plannedManifests(manifests: readonly ManifestFile[], touched: ReadonlySet<string>): ManifestFile[][] {
  const small = manifests.filter(
    (one) => !touched.has(one.manifest_path) && one.manifest_length < MANIFEST_BYTES_MAX / 4,
  )
  const limits = {
    bytesOf: (one: ManifestFile) => one.manifest_length,
    bytesMax: MANIFEST_BYTES_MAX,
    countMax: COMMIT_FILES_MAX,
  }
  const tiers = fullTiers(small, { sizeOf: liveFiles, count: TIER_MANIFESTS })
  return [
    ...packed(
      manifests.filter((one) => touched.has(one.manifest_path)),
      limits,
    ),
    ...tiers.flatMap((tier) => packed(tier, limits)).filter((group) => group.length > 1),
  ]
}

/**
 * Whether a delete file of this manifest may remove rows from the file. A merge would bring those rows back, because
 * deletes apply neither to other paths nor to later sequence numbers. A manifest's sequence number is at least that of
 * each of its files.
 */
export function mayDeleteFrom(
  deletes: ManifestFile,
  file: Pick<SmallFile, 'day' | 'sequence'>,
  specId: number,
): boolean {
  if (liveFiles(deletes) === 0 || deletes.sequence_number < file.sequence) return false
  const { lower_bound: lower, upper_bound: upper } = deletes.partitions?.[0] ?? {}
  if (deletes.partition_spec_id !== specId || file.day === null || !lower || !upper) return true
  return lower.readInt32LE() <= file.day && file.day <= upper.readInt32LE()
}

function fullTiers<Item>(
  items: readonly Item[],
  { sizeOf, count }: { sizeOf: (item: Item) => number; count: number },
): Item[][] {
  return [...Map.groupBy(items, (item) => String(sizeOf(item)).length).values()].filter((tier) => tier.length >= count)
}

export function packed<Item>(
  items: readonly Item[],
  limits: { bytesOf: (item: Item) => number; bytesMax: number; countMax: number },
): Item[][] {
  const groups: Item[][] = []
  let bytes = Number.POSITIVE_INFINITY
  for (const item of items) {
    bytes += limits.bytesOf(item)
    if (bytes > limits.bytesMax || groups.at(-1)!.length === limits.countMax) {
      groups.push([])
      bytes = limits.bytesOf(item)
    }
    groups.at(-1)!.push(item)
  }
  return groups
}
