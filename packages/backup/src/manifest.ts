/**
 * The file `manifest.json`, which describes one backup: its topics with their segment files, groups, ACLs and quotas.
 *
 *     {"format":1,"crc32":CHECKSUM,"backup":BACKUP}
 *
 * BACKUP is a `Backup` as JSON, and CHECKSUM is the CRC-32 of that text. The file is valid if it equals the encoding of
 * its own content. It is written once, before its directory gets the name of a backup, so a crash cannot tear it.
 */
import { crc32 } from 'node:zlib'
import type { ClientQuotas } from '@ottla/client/admin'
import type { Acl } from '@ottla/protocol'
import { fileName, LOG_SUFFIX } from '@ottla/storage'

export type Settings = Readonly<Record<string, string>>

/** A file of record batches, in Kafka's format. Each segment of a partition begins where the one before it ends. */
export interface Segment {
  readonly baseOffset: number
  readonly endOffset: number
  readonly bytes: number
  readonly crc32: number
  /** The file's modification time. If it differs, the next backup checks the file before it shares it. */
  readonly modifiedMs: number
  /** The earliest of the batches' timestamps, or null if none has one. */
  readonly oldestMs: number | null
}

export interface PartitionBackup {
  readonly startOffset: number
  readonly endOffset: number
  readonly segments: readonly Segment[]
  /** The last batch that was read from the cluster. The next backup continues only if the cluster still has it. */
  readonly lastBatch: { readonly lastOffset: number; readonly crc: number } | null
  /** The size of the partition when it was last copied from its start. */
  readonly fullCopyBytes: number
}

export interface TopicDefinition {
  readonly name: string
  readonly topicId: string
  readonly replicationFactor: number
  /** The topic's overrides. */
  readonly settings: Settings
  /** The values that the topic inherits from its brokers, for the settings that decide what it retains and accepts. */
  readonly inherited: Settings
}

export interface TopicBackup extends TopicDefinition {
  readonly partitions: readonly PartitionBackup[]
}

export interface GroupOffset {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly metadata: string
}

export interface GroupBackup {
  readonly groupId: string
  readonly isShare: boolean
  readonly settings: Settings
  readonly offsets: readonly GroupOffset[]
}

export interface Quota {
  readonly entity: ClientQuotas['entity']
  readonly values: Readonly<Record<string, number>>
}

/** The patterns of `--topic` and `--exclude`. */
export interface Selection {
  /** Default: all topics. */
  readonly topic?: readonly string[] | undefined
  readonly exclude?: readonly string[] | undefined
}

export interface Backup {
  readonly id: string
  /** When the command began, in ms since the Unix epoch. */
  readonly timeMs: number
  readonly clusterId: string | null
  /** What the run was asked to copy. It tells a topic that was left out from one that was deleted. */
  readonly selection: Selection
  readonly topics: readonly TopicBackup[]
  readonly groups: readonly GroupBackup[]
  readonly acls: readonly Acl[]
  readonly quotas: readonly Quota[]
}

export const MANIFEST_NAME = 'manifest.json'
export const SCHEMAS_TOPIC = '_schemas'
const FORMAT = 1

export function encodeManifest(backup: Backup): Buffer {
  const text = JSON.stringify(backup)
  return Buffer.from(`{"format":${FORMAT},"crc32":${crc32(text)},"backup":${text}}\n`)
}

/** Throws an error whose message completes a sentence about the file. */
export function decodeManifest(bytes: Buffer): Backup {
  let parsed: { readonly format?: number; readonly backup?: Backup } | null
  try {
    parsed = JSON.parse(bytes.toString())
  } catch {
    throw new Error('is damaged: it is not JSON')
  }
  if (Number(parsed?.format) > FORMAT) throw new Error('is damaged, or was written by a later version of Ottla')
  if (parsed?.backup === undefined || !encodeManifest(parsed.backup).equals(bytes))
    throw new Error('is damaged: its checksum is wrong')
  return parsed.backup
}

/** The path of a segment within its backup. It is the same in a broker's log directory. */
export function segmentPath(partitionName: string, baseOffset: number): string {
  return `${partitionName}/${fileName(baseOffset, LOG_SUFFIX)}`
}

export function partitionsOf(topics: readonly TopicBackup[]) {
  return topics.flatMap(({ name: topic, partitions }) =>
    partitions.map((stored, partition) => ({ ...stored, topic, partition, name: `${topic}-${partition}` })),
  )
}

export function bytesOf(topics: readonly TopicBackup[]): number {
  return partitionsOf(topics).reduce((sum, { segments }) => sum + sizeOf(segments), 0)
}

export function offsetCountOf(topics: readonly TopicBackup[]): number {
  return partitionsOf(topics).reduce((sum, { startOffset, endOffset }) => sum + endOffset - startOffset, 0)
}

export function sizeOf(segments: readonly Pick<Segment, 'bytes'>[]): number {
  return segments.reduce((sum, { bytes }) => sum + bytes, 0)
}

export function settingOf({ settings, inherited }: TopicDefinition, name: string): string {
  return settings[name] ?? inherited[name] ?? ''
}
