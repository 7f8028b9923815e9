/** Starts the barriers of a task (operators/barriers.ts), and collects the epochs that they complete. */
import { getOrInsert } from '@ottla/base'
import type { ProducerRecord } from '@ottla/client/producer'
import { Epoch, type Stage } from '../operators/barriers.ts'
import type { Scope } from '../operators/operator.ts'
import type { Checkpoint, InputPosition, Task } from '../topology.ts'
import { packOf } from './packs.ts'

/** No further barrier starts while this many are held up. */
const BARRIERS_MAX = 64
/** The task takes no more input while the input and output after its oldest barrier have this size. */
const HELD_BYTES_MAX = 16 * 1024 * 1024

export interface Stages {
  readonly count: number
  /** The stages of the inputs. */
  readonly roots: readonly Stage[]
}

export class Checkpoints {
  readonly #scope: Scope
  readonly #stages: Stages
  /**
   * The epochs whose barrier has started, oldest first. Barriers do not overtake each other, so the complete ones come
   * first.
   */
  readonly #begun: Epoch[] = []

  constructor(scope: Scope, stages: Stages) {
    this.#scope = scope
    this.#stages = stages
  }

  get counts(): Task['checkpointCounts'] {
    const index = this.#begun.findIndex(({ remainingCount }) => remainingCount > 0)
    return { begun: this.#begun.length, complete: index < 0 ? this.#begun.length : index }
  }

  /** Whether a barrier waits for asynchronous calls. */
  get isHeld(): boolean {
    return (this.#begun.at(-1)?.remainingCount ?? 0) > 0
  }

  /** A barrier that queued behind a draining operator would make it drain again at once, for a few records. */
  get canBegin(): boolean {
    return this.#begun.length < BARRIERS_MAX && this.#scope.drainingCount === 0
  }

  get isFull(): boolean {
    if (!this.isHeld) return false
    let bytes = 0
    for (let epoch: Epoch | null = this.#begun[0]!; epoch !== null; epoch = epoch.next)
      bytes += epoch.inputBytes + epoch.outputBytes
    return bytes >= HELD_BYTES_MAX
  }

  get outputBytes(): number {
    let bytes = this.isHeld ? 0 : this.#scope.epoch.outputBytes
    for (const { remainingCount, outputBytes } of this.#begun) if (remainingCount === 0) bytes += outputBytes
    return bytes
  }

  begin(positions: ReadonlyMap<string, InputPosition>): void {
    const { epoch } = this.#scope
    epoch.positions = positions
    epoch.remainingCount = this.#stages.count
    epoch.next = new Epoch()
    this.#scope.epoch = epoch.next
    this.#begun.push(epoch)
    for (const root of this.#stages.roots) root.arrive()
  }

  take(): Checkpoint | null {
    const epochs = this.#begun.splice(0, this.counts.complete)
    const last = epochs.at(-1)
    if (last === undefined || epochs.length === 1) return last ?? null
    for (const epoch of epochs.slice(0, -1)) packChannels(epoch)
    const largest = epochs
      .flatMap((epoch) => [...epoch.largest])
      .sort(([, left], [, right]) => left.length - right.length)
    return {
      positions: last.positions,
      outputs: concatenated(epochs.map(({ outputs }) => outputs)),
      changes: concatenated(epochs.map(({ changes }) => changes)),
      channels: last.channels,
      largest: new Map(largest),
    }
  }
}

/** Joins the lists that have the same name, in order. */
export function concatenated<Element>(maps: readonly ReadonlyMap<string, Element[]>[]): Map<string, Element[]> {
  const lists = new Map<string, Element[][]>()
  for (const map of maps) for (const [name, list] of map) getOrInsert(lists, name, () => []).push(list)
  return new Map(
    Array.from(lists, ([name, [first, ...rest]]) => [name, rest.length === 0 ? first! : first!.concat(...rest)]),
  )
}

/** The unsent events of an epoch must precede the records of the next epoch. */
function packChannels({ channels, outputs }: Epoch): void {
  for (const update of channels) {
    for (const [partition, events] of update.unsent.entries()) {
      if (events === null) continue
      getOrInsert(outputs, update.topic, (): ProducerRecord[] => []).push({ partition, value: packOf(update, events) })
    }
  }
}
