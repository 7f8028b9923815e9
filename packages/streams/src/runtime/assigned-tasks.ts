/**
 * The active and standby tasks of an instance, and their local state stores. This module opens and closes tasks;
 * instance.ts runs them.
 */
import { ProtocolError } from '@ottla/protocol'
import { ActiveTask, type ActiveTaskOptions, type TaskSpec } from './active-task.ts'
import { ChangelogReplay, type TaskHost } from './changelog-replay.ts'
import { StreamsError } from './errors.ts'
import { GlobalTables } from './global-tables.ts'
import type { TaskAssignment } from './group/assignor.ts'
import { type MemberReport, type Structure, taskCount, taskId } from './group/group-protocol.ts'
import type { TaskMetrics } from './options.ts'
import { savedView } from './state/cached-store.ts'
import type { StoreCopy } from './state/store-copy.ts'

/**
 * Local state without an assigned task is deleted after this time, in ms. Until then, the task can be reassigned here
 * without a full restore.
 */
const UNUSED_COPY_MS_MAX = 10 * 60_000
const QUERIED_UNSAVED_BYTES_MAX = 512 * 1024

export type AssignedTasksOptions = Omit<ActiveTaskOptions, keyof TaskSpec | 'globals'>

interface Standby {
  readonly replays: readonly ChangelogReplay[]
  readonly closing: AbortController
}

export class AssignedTasks {
  readonly host: TaskHost
  readonly globals: GlobalTables
  readonly #options: AssignedTasksOptions
  readonly #structure: Structure
  /** All tasks of the topology, by id. */
  readonly #specs = new Map<string, TaskSpec>()
  readonly #active = new Map<string, ActiveTask>()
  readonly #standbys = new Map<string, Standby>()
  readonly #unusedSinceMs = new WeakMap<StoreCopy, number>()
  #assignment: TaskAssignment = { active: [], standby: [], warmUp: [] }

  constructor(host: TaskHost, options: AssignedTasksOptions) {
    this.host = host
    this.#options = options
    this.globals = new GlobalTables(host, options)
    const { subtopologies } = host.context.topology
    this.#structure = subtopologies.map(({ id, inputs, outputs, stores }) => ({
      id,
      inputs: inputs.map((topic) => [topic, host.layout.partitionCounts.get(topic)!] as const),
      outputs,
      stores: stores.map(({ name }) => name),
    }))
    for (const [index, subtopology] of subtopologies.entries()) {
      for (let partition = 0; partition < taskCount(this.#structure[index]!); partition++) {
        const id = taskId(subtopology.id, partition)
        this.#specs.set(id, { id, subtopology, partition })
      }
    }
  }

  get running(): ActiveTask[] {
    return [...this.#active.values()].filter(({ isRunning }) => isRunning)
  }

  /** Whether all tasks of the topology run on this instance, and have finished. */
  get areFinished(): boolean {
    return this.running.filter(({ isFinished }) => isFinished).length === this.#specs.size
  }

  get areWarmUpsReady(): boolean {
    const { warmUp } = this.#assignment
    return warmUp.length > 0 && warmUp.every((id) => this.#isWarm(id))
  }

  get cacheBytes(): number {
    let bytes = 0
    for (const { stores } of this.#active.values()) for (const store of stores.values()) bytes += store.bytes
    return bytes
  }

  get metrics(): TaskMetrics[] {
    const standbys = Array.from(this.#standbys, ([id, { replays }]): TaskMetrics => {
      return { id, status: 'standby', watermarkMs: null, partitions: replays.map(({ progress }) => progress) }
    })
    return [...Array.from(this.#active.values(), ({ metrics }) => metrics), ...standbys]
  }

  report(): Pick<MemberReport, 'structure' | 'active' | 'warm' | 'offsets'> {
    const offsets = Array.from(this.#specs.values(), (spec) => {
      return [spec.id, this.#copiesOf(spec).reduce((sum, { nextOffset }) => sum + nextOffset, 0)] as const
    })
    return {
      structure: this.#structure,
      active: [...this.#active.keys()],
      warm: [...this.#specs.keys()].filter((id) => this.#isWarm(id)),
      offsets: offsets.filter(([, offset]) => offset > 0),
    }
  }

  /** Opens and closes tasks to match the assignment. */
  assign(assignment: TaskAssignment): void {
    this.#assignment = assignment
    const [active, standby] = [new Set(assignment.active), new Set(assignment.standby)]
    for (const id of this.#active.keys()) if (!active.has(id)) this.#close(id)
    for (const id of this.#standbys.keys()) if (!standby.has(id)) this.#close(id)
    for (const id of active) if (!this.#active.has(id)) this.#openActive(this.#specs.get(id)!)
    for (const id of standby) if (!this.#standbys.has(id)) this.#openStandby(this.#specs.get(id)!)
  }

  /** Drops the uncommitted work and the positions of all active tasks. `assign` or `reopen` opens them again. */
  closeActive(): void {
    for (const id of this.#active.keys()) this.#close(id)
  }

  reopen(): void {
    this.assign(this.#assignment)
  }

  close(): void {
    this.#options.backlogEnds.close()
    this.globals.close()
    this.assign({ active: [], standby: [], warmUp: [] })
  }

  /** Called after a commit and a save. Shrinks the caches proportionally to a total of `bytesMax`. */
  evict(bytesMax: number): void {
    const share = bytesMax / this.cacheBytes
    for (const { stores } of this.running) for (const store of stores.values()) store.evict(store.bytes * share)
  }

  /**
   * Saves a store partition if it has many unsaved changes, because a query of a range would save them without
   * yielding.
   */
  async prepareQuery(name: string, { partition }: { partition: number }): Promise<void> {
    const { state, context } = this.host
    const copy = this.#taskOf(name, partition)?.stores.get(name)?.copy
    if (copy !== undefined && copy.unsavedBytes > QUERIED_UNSAVED_BYTES_MAX)
      await state.flush(context.client.ports.timers, [copy])
  }

  /** Serves a query from committed state. Returns null if the partition's task does not run here. */
  serve(name: string, { partition, request }: { partition: number; request: string }): string | null {
    const task = this.#taskOf(name, partition)
    if (task === undefined) return null
    const definition = task.spec.subtopology.stores.find((store) => store.name === name)!
    const { copy } = task.stores.get(name)!
    return definition.serve(savedView(copy, definition.codec), request)
  }

  /**
   * Deletes local state whose task has been unassigned for a while. An instance without any tasks keeps its state for a
   * rolling upgrade.
   */
  maintainCopies(): void {
    const { state, context } = this.host
    const { clock } = context.client.ports
    const ids = [...this.#assignment.active, ...this.#assignment.standby]
    const used = new Set(ids.flatMap((id) => this.#copiesOf(this.#specs.get(id)!)))
    for (const { copy } of this.globals.stores.values()) used.add(copy)
    for (const copy of state.copies) {
      const sinceMs = ids.length === 0 || used.has(copy) ? undefined : this.#unusedSinceMs.get(copy)
      if (sinceMs === undefined) this.#unusedSinceMs.set(copy, clock.monotonicMs())
      else if (clock.monotonicMs() - sinceMs > UNUSED_COPY_MS_MAX) state.delete(copy)
    }
  }

  #taskOf(store: string, partition: number): ActiveTask | undefined {
    return this.running.find(({ spec, stores }) => spec.partition === partition && stores.has(store))
  }

  #copiesOf({ subtopology, partition }: TaskSpec): StoreCopy[] {
    const { state, layout } = this.host
    return subtopology.stores.flatMap(({ name: store }) => {
      return state.find({ store, partition, changelogId: layout.changelogs.get(store)!.id }) ?? []
    })
  }

  #isWarm(id: string): boolean {
    return this.#active.get(id)?.isRunning ?? this.#standbys.get(id)?.replays.every(({ isWarm }) => isWarm) ?? false
  }

  #openActive(spec: TaskSpec): void {
    const task = new ActiveTask(this.host, { ...this.#options, ...spec, globals: this.globals })
    this.#active.set(spec.id, task)
    this.#watch(task.open(), { id: spec.id, signal: task.signal })
  }

  #openStandby({ id, subtopology, partition }: TaskSpec): void {
    const closing = new AbortController()
    const replays = subtopology.stores.map((store) => new ChangelogReplay(this.host, { store, partition }))
    this.#standbys.set(id, { replays, closing })
    this.#watch(Promise.all(replays.map((replay) => replay.follow(closing.signal))), { id, signal: closing.signal })
  }

  #watch(work: Promise<unknown>, { id, signal }: { id: string; signal: AbortSignal }): void {
    work.catch((error: unknown) => {
      if (signal.aborted) return
      const isTruncated = error instanceof ProtocolError && error.error === 'OFFSET_OUT_OF_RANGE'
      this.#options.fail(isTruncated ? truncatedChangelog(id, error) : error)
    })
  }

  #close(id: string): void {
    this.#active.get(id)?.close()
    this.#active.delete(id)
    this.#standbys.get(id)?.closing.abort()
    this.#standbys.delete(id)
  }
}

function truncatedChangelog(id: string, cause: ProtocolError): StreamsError {
  const text = `Cannot restore the task "${id}": its changelog was truncated or recreated while it was read. Restart the instance`
  return new StreamsError('lost-state', text, { cause })
}
