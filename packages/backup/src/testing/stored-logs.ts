/** Builds logs and whole backups on a disk in memory, for the cases of the functions that read them. */
import { dirname } from 'node:path'
import { crc32 } from 'node:zlib'
import { MemoryDisk } from '@ottla/base/disk'
import {
  BatchBuilder,
  batchLastOffset,
  buildEmptyBatch,
  buildEndTransactionBatch,
  type Codec,
  type LogRecord,
} from '@ottla/protocol/records'
import { BackupDirectory } from '../directory.ts'
import { type Backup, encodeManifest, type Settings, type TopicBackup } from '../manifest.ts'
import type { BackupContext, RestoreRequest } from '../restore/request.ts'
import { committedRecords, type StoredLog } from '../restore/stored-log.ts'
import { SimulatedDisk } from './simulated-backups.ts'

export class StoredLogs {
  readonly disk: MemoryDisk
  readonly signal = new AbortController().signal
  #count = 0

  constructor(disk = new MemoryDisk()) {
    this.disk = disk
  }

  /**
   * `|` separates segments, and a space separates batches. A batch is `a@1,k=b@2`, with values, keys and timestamps, or
   * `7:a` in a transaction of the producer 7. `7+@3` commits it, and `7-` aborts it. `_` is an empty batch, and `.` an
   * offset that compaction has removed.
   */
  of(text: string, { startOffset = 0, codec = 'none' as Codec } = {}): StoredLog {
    let offset = 0
    let endOffset = 0
    const segments = text
      .split(' | ')
      .filter(Boolean)
      .map((part) => {
        const baseOffset = endOffset
        const batches = part.split(' ').flatMap((word) => {
          const batch = word === '.' ? null : batchOf(word, { baseOffset: offset, codec })
          offset = batch === null ? offset + 1 : batchLastOffset(batch, 0) + 1
          if (batch !== null) endOffset = offset
          return batch ?? []
        })
        const [path, content] = [`/${this.#count++}.log`, Buffer.concat(batches)]
        this.disk.replaceFile(path, content)
        return { path, baseOffset, endOffset, bytes: content.length, oldestMs: null }
      })
    return { startOffset, endOffset, segments }
  }

  /** Returns the committed records, such as `0:a 2:b`. */
  async text(log: StoredLog): Promise<string> {
    return textOf(await Array.fromAsync(committedRecords(log, this)))
  }
}

export interface StoredTopic {
  /** The partitions, as for `StoredLogs.of`. */
  readonly logs: readonly string[]
  readonly startOffset?: number
  /** Default: the topic's name. */
  readonly topicId?: string
  readonly settings?: Settings
  /** One for each segment of a partition. */
  readonly oldestMs?: readonly number[]
  readonly damage?: string
}

/** A directory of up to ten backups. The first begins at the time 0, and each other one a second later. */
export class StoredBackups {
  readonly disk = new SimulatedDisk()
  readonly directory = new BackupDirectory(this.disk, '/backups')
  readonly #logs = new StoredLogs(this.disk)
  #count = 0

  /** A text stands for a topic with one partition. */
  add(topics: Readonly<Record<string, StoredTopic | string>>, fields: Partial<Backup> = {}): Backup {
    const second = this.#count++
    const id = `1970-01-01T00-00-0${second}Z`
    const stored = Object.entries(topics).map(([name, one]) =>
      this.#write(id, name, typeof one === 'string' ? { logs: [one] } : one),
    )
    const empty = { clusterId: 'cluster', selection: {}, groups: [], acls: [], quotas: [] }
    const backup = { id, timeMs: 1000 * second, topics: stored, ...empty, ...fields }
    this.disk.makeDirectory(`/backups/${id}`)
    this.disk.replaceFile(`/backups/${id}/manifest.json`, encodeManifest(backup))
    return backup
  }

  /** Removes a file or a directory of a backup. */
  async lose({ id }: Backup, name: string): Promise<void> {
    const path = `/backups/${id}/${name}`
    if (name.includes('.')) this.disk.remove(path)
    else await this.disk.removeTree(path)
  }

  contextOf(request: RestoreRequest = {}): BackupContext {
    return { directory: this.directory, request, signal: this.#logs.signal }
  }

  /** Replaces each id by the number of its backup, such as `#0`. */
  numbered(text: string): string {
    return text.replaceAll(/1970-01-01T00-00-0(\d)Z/g, '#$1')
  }

  #write(id: string, name: string, topic: StoredTopic): TopicBackup {
    const { startOffset = 0, topicId = name, settings = {}, oldestMs = [], damage } = topic
    const partitions = topic.logs.map((text, partition) => {
      const log = this.#logs.of(text, { startOffset })
      const segments = log.segments.map(({ path: source, ...segment }, index) => {
        const path = this.directory.fileOf(id, `${name}-${partition}`, segment)
        const content = this.disk.readFile(source)
        this.disk.makeDirectory(dirname(path))
        this.disk.replaceFile(path, content)
        return { ...segment, crc32: crc32(content), modifiedMs: 0, oldestMs: oldestMs[index] ?? null }
      })
      return { ...log, segments, lastBatch: null, fullCopyBytes: 0, damage }
    })
    const inherited = { 'cleanup.policy': 'delete', 'retention.ms': '-1', 'retention.bytes': '-1' }
    return { name, topicId, replicationFactor: 1, settings, inherited, partitions }
  }
}

export function textOf(records: readonly Pick<LogRecord, 'offset' | 'value'>[]): string {
  return records.map(({ offset, value }) => `${offset}:${value}`).join(' ')
}

function batchOf(word: string, { baseOffset, codec }: { baseOffset: number; codec: Codec }): Buffer {
  if (word === '_') return buildEmptyBatch({ offset: baseOffset, leaderEpoch: 0 })
  const [, producer, kind, rest] = /^(?:(\d+)([:+-]))?(.*)$/.exec(word)!
  const ofProducer = { baseOffset, leaderEpoch: 0, producerId: Number(producer ?? -1), producerEpoch: 0 }
  if (kind === '+' || kind === '-') {
    const marker = { commit: kind === '+', coordinatorEpoch: 0, timestampMs: Number(rest!.slice(1)) }
    return buildEndTransactionBatch({ ...ofProducer, ...marker })
  }
  const builder = new BatchBuilder({ codec })
  for (const record of rest!.split(',')) {
    const [, key = null, value, timestamp = 0] = /^(?:([^=]*)=)?([^@]*)(?:@(\d+))?$/.exec(record)!
    builder.append({ key, value: value || null, timestampMs: Number(timestamp) })
  }
  return builder.build({ ...ofProducer, transactional: kind === ':' })
}
