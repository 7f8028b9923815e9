/**
 * Deletes shared objects that no log needs any more.
 *
 * References to an object can only be in logs of partitions that its writer led. So once every batch of an object was answered, it is enough
 * to ask the leader of each diskless partition where its log ends, and to wait until the log begins there or later: by then tiered storage has
 * the records, or nobody wants them. No clock is compared. A round does this for all objects that the broker has written until then, and
 * those of its earlier processes. Objects of brokers that were removed from the cluster are left to the controller.
 *
 * A follower may still have references to objects that are gone. It reads the copies then (diskless-log.ts).
 */
import { isDiskless } from '../../config.ts'
import type { DeletedObjects } from '../../log/diskless/deleted-objects.ts'
import { objectPrefix } from '../../log/diskless/reference.ts'
import type { TimedStore } from '../../log/remote/timed-store.ts'
import type { MetadataImage, Uuid } from '../../metadata/image/metadata-image.ts'
import type { WithProbes } from '../../probes/probes.ts'

export interface Place {
  readonly topicId: Uuid
  readonly index: number
}

/** What leaders know of their logs. Null where the leader does not answer now. */
export type AskLeaders = (
  places: readonly Place[],
  which: 'log end' | 'local start',
) => Promise<(place: Place) => number | null>

export interface ObjectSweepOptions extends WithProbes {
  readonly store: Pick<TimedStore, 'list' | 'delete'>
  readonly deleted: Pick<DeletedObjects, 'add'>
  readonly brokerId: number
  /** What this process writes; null if it has written nothing yet. */
  readonly writer: () => { readonly id: Uuid; readonly settledNumber: number } | null
  readonly image: () => MetadataImage
  readonly isController: () => boolean
  readonly ask: AskLeaders
}

/** A writer that was removed from the cluster with its broker. */
interface RemovedWriter {
  readonly brokerId: number
  /** Of its objects. */
  readonly prefix: string
}

interface Round {
  /** Of the objects of this process, those below this number. */
  readonly settledNumber: number
  readonly removed: readonly RemovedWriter[]
  /** Diskless partitions whose logs may still have a reference. */
  readonly waiting: Map<string, Place & { endOffset: number | null }>
}

export class ObjectSweep {
  readonly #options: ObjectSweepOptions
  #round: Round | null = null

  constructor(options: ObjectSweepOptions) {
    this.#options = options
  }

  /** Goes on with the round, and deletes its objects at its end. Resolves with whether it has ended. Rejects with ObjectStoreError. */
  async run(): Promise<boolean> {
    this.#round ??= await this.#begin()
    const { waiting } = this.#round
    await this.#learnEnds(waiting)
    await this.#dropDone(waiting)
    if (waiting.size > 0) return false
    await this.#delete(this.#round)
    this.#round = null
    return true
  }

  async #begin(): Promise<Round> {
    const { writer, isController, image } = this.#options
    // Before any leader is asked: what is answered later may not be in the logs yet.
    const settledNumber = writer()?.settledNumber ?? 0
    const removed = isController() ? await this.#removedWriters() : []
    const waiting: Round['waiting'] = new Map()
    for (const { id: topicId, partitions, configs } of image().topicsById.values()) {
      if (!isDiskless(configs)) continue
      for (const { index } of partitions) waiting.set(`${topicId} ${index}`, { topicId, index, endOffset: null })
    }
    return { settledNumber, removed, waiting }
  }

  async #removedWriters(): Promise<RemovedWriter[]> {
    const { store, image } = this.#options
    const { clusterId, brokers } = image()
    const root = objectPrefix(clusterId)
    const found: RemovedWriter[] = []
    for (let after = root; ; ) {
      const [first] = await store.list(root, { after })
      if (first === undefined) return found
      const [brokerId, writer] = first.key.slice(root.length).split('/')
      const prefix = `${root}${brokerId}/${writer}/`
      if (!brokers.has(Number(brokerId))) found.push({ brokerId: Number(brokerId), prefix })
      // Behind all keys of the writer: the next character after the slash.
      after = `${root}${brokerId}/${writer}0`
    }
  }

  async #learnEnds(waiting: Round['waiting']): Promise<void> {
    const unknown = [...waiting.values()].filter(({ endOffset }) => endOffset === null)
    if (unknown.length === 0) return
    const endOf = await this.#options.ask(unknown, 'log end')
    for (const one of unknown) one.endOffset = endOf(one)
  }

  async #dropDone(waiting: Round['waiting']): Promise<void> {
    const { image, ask } = this.#options
    const { topicsById } = image()
    for (const [key, { topicId }] of waiting) if (!topicsById.has(topicId)) waiting.delete(key)
    const known = [...waiting].filter(([, { endOffset }]) => endOffset !== null)
    if (known.length === 0) return
    const places = known.map(([, place]) => place)
    // After an unclean election the log may end earlier than at the beginning of the round.
    const endOf = await ask(places, 'log end')
    const startOf = await ask(places, 'local start')
    for (const [key, place] of known) {
      const endOffset = Math.min(place.endOffset!, endOf(place) ?? Number.POSITIVE_INFINITY)
      if ((startOf(place) ?? -1) >= endOffset) waiting.delete(key)
    }
  }

  async #delete({ settledNumber, removed }: Round): Promise<void> {
    const { brokerId, image, probes } = this.#options
    probes?.reach('diskless.sweep-begun')
    const prefix = objectPrefix(image().clusterId, brokerId)
    const current = this.#options.writer()?.id
    const isDone = ({ writer, number }: Name): boolean => writer !== current || number < settledNumber
    await this.#deleteOf({ brokerId, prefix }, isDone)
    for (const one of removed) {
      // A broker may have come after the image in which it was missing.
      if (!image().brokers.has(one.brokerId)) await this.#deleteOf(one, () => true)
    }
  }

  async #deleteOf({ brokerId, prefix }: RemovedWriter, isDone: (name: Name) => boolean): Promise<void> {
    const { store, deleted, image, probes } = this.#options
    const root = objectPrefix(image().clusterId, brokerId)
    for (let after = prefix; ; ) {
      const page = await store.list(prefix, { after })
      if (page.length === 0) return
      const done = page.map(({ key }) => ({ key, name: nameIn(key, root) })).filter(({ name }) => isDone(name))
      if (done.length > 0) {
        probes?.reach('diskless.sweep-listed')
        // In the order of their numbers, so the last one counts.
        await deleted.add(brokerId, new Map(done.map(({ name: { writer, number } }) => [writer, number + 1])))
        await store.delete(done.map(({ key }) => key))
      }
      after = page.at(-1)!.key
    }
  }
}

interface Name {
  readonly writer: Uuid
  readonly number: number
}

function nameIn(key: string, root: string): Name {
  const [writer, number] = key.slice(root.length).split('/')
  return { writer: writer!, number: Number(number) }
}
