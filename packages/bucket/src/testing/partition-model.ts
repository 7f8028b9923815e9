/**
 * A model of the objects that the leaders of a partition write, and of the faults that affect these objects afterwards.
 */
import { randomUuid, seededRandom } from '@ottla/base'
import { bytesSource } from '@ottla/base/objects'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { DAY_MS, systemTimers } from '@ottla/base/time'
import { BatchBuilder } from '@ottla/protocol/records'
import {
  MANIFEST_NAME,
  type Manifest,
  ManifestObjects,
  type RemoteSegment,
  segmentName,
  segmentsBelow,
  segmentsFrom,
} from '@ottla/storage/remote'
import { type BucketAccess, objectPart, objectsIn } from '../access.ts'

export const TOPIC_PARTITION = { clusterId: 'c', topicId: 't', partition: 0 }
const PREFIX = 'c/t/0/'

export const STEPS = ['upload', 'interrupted upload', 'election', 'truncate 2', 'truncate 3', 'delete 3'] as const
/** `restore` elects a leader whose log is empty, so it reuses even the deleted offsets. */
export type Step = (typeof STEPS)[number] | 'restore'

export interface Fault {
  readonly name: string
  readonly kind: 'missing' | 'corrupt' | 'stale'
  /** For a stale manifest, its index in `versions`. */
  readonly version?: number
}

export class PartitionModel {
  readonly access: BucketAccess = {
    store: new MemoryObjectStore({ clock: { wallMs: () => 0, monotonicMs: () => 0 } }),
    clock: { wallMs: () => DAY_MS, monotonicMs: () => DAY_MS },
    timers: systemTimers,
    random: seededRandom(1),
    signal: new AbortController().signal,
  }
  /** The leader epoch of the record at each offset. An offset and an epoch identify a record. */
  readonly log: number[] = []
  /** Every manifest that was written, oldest first. */
  readonly versions: { readonly manifest: Manifest; readonly content: Buffer }[] = []
  readonly #manifests: ManifestObjects
  #uploads: readonly RemoteSegment[] = []
  #listed: readonly RemoteSegment[] = []
  #leaderEpoch = 0
  #startOffset = 0

  constructor(segmentsPerPage: number) {
    this.#manifests = new ManifestObjects({
      ...this.access,
      keyOf: (name) => PREFIX + name,
      segmentsPerPage: () => segmentsPerPage,
    })
  }

  /** Returns false if the step is not possible in this state. */
  async apply(step: Step): Promise<boolean> {
    const endOffset = this.#listed.at(-1)?.endOffset ?? this.#startOffset
    if (step === 'interrupted upload') {
      await this.#upload(endOffset)
      return true
    }
    if (step === 'upload') this.#listed = [...this.#listed, await this.#upload(endOffset)]
    else if (step === 'election') this.#leaderEpoch++
    else if (step === 'restore') await this.#electUncleanly(0)
    else if (this.#listed.length === 0) return false
    else if (step === 'delete 3') await this.#deleteBelow(Math.min(endOffset, this.#startOffset + 3))
    else await this.#electUncleanly(Math.max(this.#startOffset, endOffset - (step === 'truncate 2' ? 2 : 3)))
    await this.#writeManifest()
    return true
  }

  /** Replicas roll their segments at different offsets, so the length depends on the leader. */
  async #upload(startOffset: number): Promise<RemoteSegment> {
    const endOffset = startOffset + 2 - (this.#leaderEpoch % 2)
    while (this.log.length < endOffset) this.log.push(this.#leaderEpoch)
    const records = this.log.map((epoch, offset) => ({ epoch, startOffset: offset })).slice(startOffset, endOffset)
    const batches = records.map(({ epoch, startOffset: baseOffset }) => {
      const builder = new BatchBuilder()
      builder.append({ timestampMs: 1, key: null, value: null })
      return builder.build({ baseOffset, leaderEpoch: epoch })
    })
    const content = Buffer.concat(batches)
    const epochs = records.filter(({ epoch }, at) => epoch !== records[at - 1]?.epoch)
    const sizes = { log: content.length, offsetIndex: 0, timeIndex: 0, aborted: 0, producers: 0 }
    const entry = {
      baseOffset: startOffset,
      startOffset,
      endOffset,
      epochs,
      maxTimestamp: 1,
      retentionTimeMs: 1,
      sizes,
    }
    const name = segmentName(entry, { leaderEpoch: this.#leaderEpoch, random: randomUuid(this.access.random) })
    await this.#put(name, content)
    this.#uploads = [...this.#uploads, { ...entry, name }]
    return { ...entry, name }
  }

  async #electUncleanly(endOffset: number): Promise<void> {
    const rejected = segmentsFrom(this.#listed, endOffset)
    this.#leaderEpoch++
    if (rejected.length > 0) await this.#manifests.quarantine(rejected, this.#leaderEpoch)
    this.#startOffset = Math.min(this.#startOffset, endOffset)
    this.#listed = segmentsBelow(this.#listed, endOffset)
    this.log.length = endOffset
  }

  async #deleteBelow(offset: number): Promise<void> {
    this.#startOffset = offset
    for (const { name, endOffset } of [...this.#listed, ...this.#uploads])
      if (endOffset <= offset) await this.#put(name, null)
    this.#listed = segmentsFrom(this.#listed, offset)
  }

  async #writeManifest(): Promise<void> {
    const pages = this.versions.at(-1)?.manifest.pages ?? []
    const head = { write: 'w', leaderEpoch: this.#leaderEpoch, startOffset: this.#startOffset }
    const { manifest } = await this.#manifests.write(
      { ...head, pages, segments: this.#listed },
      { onlyIfAbsent: false },
    )
    for (const page of pages) if (!manifest.pages.includes(page)) await this.#put(page.name, null)
    this.versions.push({ manifest, content: await this.#get(MANIFEST_NAME) })
  }

  /** Yields no fault, each fault, and each pair of faults. They affect the store until the next iteration. */
  async *faults(): AsyncGenerator<readonly Fault[]> {
    const contents = new Map<string, Buffer>()
    for (const name of (await objectsIn(this.access, PREFIX)).keys()) contents.set(name, await this.#get(name))
    const all = [
      ...contents.keys().flatMap((name): Fault[] => [
        { name, kind: 'missing' },
        { name, kind: 'corrupt' },
      ]),
      ...this.versions.slice(0, -1).map((_, version): Fault => ({ name: MANIFEST_NAME, kind: 'stale', version })),
    ]
    const pairs = all.flatMap((one, at) =>
      all.slice(0, at).flatMap((other) => (other.name === one.name ? [] : [[other, one]])),
    )
    for (const faults of [[], ...all.map((one) => [one]), ...pairs]) {
      for (const { name, kind, version } of faults) {
        if (kind === 'stale') await this.#put(name, this.versions[version!]!.content)
        else await this.#put(name, kind === 'missing' ? null : contents.get(name)!.subarray(0, -1))
      }
      yield faults
      // Also undo a rebuild.
      for (const { name } of [...faults, { name: MANIFEST_NAME }]) await this.#put(name, contents.get(name)!)
      for (const name of (await objectsIn(this.access, PREFIX)).keys())
        if (!contents.has(name)) await this.#put(name, null)
    }
  }

  #get(name: string): Promise<Buffer> {
    return objectPart(this.access, { key: PREFIX + name, position: 0, bytes: 4096 })
  }

  async #put(name: string, content: Buffer | null): Promise<void> {
    if (content === null) await this.access.store.delete([PREFIX + name])
    else await this.access.store.put(PREFIX + name, bytesSource(content))
  }
}
