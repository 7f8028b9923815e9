/**
 * Implements `ottla topic export`, which writes partitions as log segments that Apache Kafka can open. Each batch keeps
 * its offset.
 *
 * The leader epoch of each batch is set to 0, which does not affect its checksum. This is needed because a Java
 * consumer commits the epoch of its last batch, and ignores the metadata of a partition whose epoch is lower. Kafka
 * builds the indexes and the producer state when it starts.
 */
import { join } from 'node:path'
import type { Disk, DiskFile } from '@ottla/base/disk'
import type { Client } from '@ottla/client'
import { describeTopics, listOffsets } from '@ottla/client/admin'
import { Fetcher, PartitionPosition } from '@ottla/client/consumer'
import { UsageError } from '../arguments/arguments.ts'
import { type BrokerOptions, type CommandContext, print } from '../context.ts'
import { CommandError, throwFirst } from '../exit-codes.ts'
import { table } from '../output/output.ts'

interface ExportOptions extends BrokerOptions {
  readonly to: string
}

interface TopicPartition {
  readonly topic: string
  readonly partition: number
}

/** The position of the leader epoch in the batch header. */
const LEADER_EPOCH_AT = 12
/** Kafka's default segment size. */
const SEGMENT_BYTES_MAX = 1024 ** 3
/** Kafka's indexes store offsets as 32-bit values relative to the segment's base offset. */
const SEGMENT_OFFSETS_MAX = 2 ** 31 - 1

export async function exportTopics(context: CommandContext, names: string[], options: ExportOptions): Promise<void> {
  await using client = await context.openClient(options.bootstrap)
  const { disk, signal } = context
  const topics = await describeTopics(client, names, { signal })
  throwFirst(topics.map(({ error }) => error))
  const topicPartitions = topics.flatMap(({ name: topic, partitions }) =>
    partitions.map(({ partition }) => ({ topic, partition })),
  )
  const directoryOf = ({ topic, partition }: TopicPartition) => join(options.to, `${topic}-${partition}`)
  const taken = topicPartitions.map(directoryOf).find((directory) => disk.exists(directory))
  if (taken !== undefined) throw new UsageError(`${taken} already exists: export to an empty directory`)
  const offsetsAt = async (at: 'beginning' | 'end', isolation: 'read_committed' | 'read_uncommitted') => {
    const queries = topicPartitions.map((topicPartition) => ({ ...topicPartition, at }))
    return (await listOffsets(client, queries, { isolation, signal })).map(({ offset }) => offset)
  }
  const starts = await offsetsAt('beginning', 'read_uncommitted')
  const ends = await offsetsAt('end', 'read_uncommitted')
  // Reject open transactions, because no coordinator of the destination cluster would ever end them.
  const open = (await offsetsAt('end', 'read_committed')).findIndex((stable, i) => stable < ends[i]!)
  if (open >= 0) {
    const { topic, partition } = topicPartitions[open]!
    throw new CommandError(`${topic}-${partition} has an open transaction: stop its producers, and wait until it ends`)
  }
  for (const [i, topicPartition] of topicPartitions.entries()) {
    const position = new PartitionPosition({ ...topicPartition, offset: starts[i]!, untilOffset: ends[i]! })
    await exportPartition(client, position, { disk, signal, directory: directoryOf(topicPartition) })
  }
  const grown = (await offsetsAt('end', 'read_uncommitted')).findIndex((end, i) => end !== ends[i])
  if (grown >= 0)
    throw new CommandError(`${topicPartitions[grown]!.topic} was written to during the export: stop its producers`)
  const rows = topicPartitions.map(({ topic, partition }, i) => [`${topic}-${partition}`, starts[i]!, ends[i]!])
  await print(context, table(['PARTITION', 'START', 'END'], rows))
}

async function exportPartition(
  client: Client,
  position: PartitionPosition,
  { disk, directory, signal }: { disk: Disk; directory: string; signal: AbortSignal },
): Promise<void> {
  disk.makeDirectory(directory)
  using segments = new SegmentFiles(disk, directory, position.offset)
  await using fetcher = new Fetcher(client, { isolation: 'read_uncommitted', showsControl: true })
  fetcher.add([position])
  for (;;) {
    const batch = await fetcher.next({ ends: true, signal })
    if (batch === undefined) break
    const bytes = Buffer.from(batch.bytes)
    bytes.writeInt32BE(0, LEADER_EPOCH_AT)
    await segments.append(bytes, batch.header)
    fetcher.release(batch)
  }
  await segments.finish()
}

class SegmentFiles implements Disposable {
  readonly #disk: Disk
  readonly #directory: string
  /**
   * The log start offset, which Kafka derives from the name of the first segment. Compaction may have removed the
   * batches at that offset.
   */
  readonly #startOffset: number
  #active: { readonly file: DiskFile; readonly baseOffset: number; bytes: number } | null = null

  constructor(disk: Disk, directory: string, startOffset: number) {
    this.#disk = disk
    this.#directory = directory
    this.#startOffset = startOffset
  }

  async append(batch: Buffer, { baseOffset, lastOffset }: { baseOffset: number; lastOffset: number }): Promise<void> {
    if (this.#active === null) await this.#roll(Math.min(this.#startOffset, baseOffset))
    const active = this.#active!
    const isFull = (bytes: number, first: number) =>
      bytes > SEGMENT_BYTES_MAX || lastOffset - first > SEGMENT_OFFSETS_MAX
    if (isFull(active.bytes + batch.length, active.baseOffset)) await this.#roll(baseOffset)
    this.#active!.file.write(batch, this.#active!.bytes)
    this.#active!.bytes += batch.length
  }

  /**
   * Completes the export. For an empty log it writes an empty segment, because Kafka derives the end offset from the
   * file name.
   */
  async finish(): Promise<void> {
    if (this.#active === null) await this.#roll(this.#startOffset)
    await this.#active!.file.sync()
    await this.#disk.syncNames(this.#directory)
  }

  [Symbol.dispose](): void {
    this.#active?.file.close()
    this.#active = null
  }

  async #roll(baseOffset: number): Promise<void> {
    await this.#active?.file.sync()
    this[Symbol.dispose]()
    const path = join(this.#directory, `${String(baseOffset).padStart(20, '0')}.log`)
    this.#active = { file: this.#disk.open(path, { create: true }), baseOffset, bytes: 0 }
  }
}
