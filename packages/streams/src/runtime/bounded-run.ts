/** Decides where a run with `until` stops reading its sources, which tasks go first, and when it is complete. */
import { partitionKey } from '@ottla/client/consumer'
import type { ActiveTask } from './active-task.ts'
import type { AssignedTasks } from './assigned-tasks.ts'
import type { Commit } from './committer.ts'
import type { InstanceContext } from './context.ts'
import type { Layout } from './layout.ts'
import { listTopicOffsets, type Offsets, partitionsOf } from './topic-offsets.ts'

export class BoundedRun {
  /** The wall-clock time at which the end offsets were known, if the run leaves its windows open. */
  readonly stopsAtMs: number | null
  readonly #context: InstanceContext
  readonly sourceEnds: Offsets
  /** The high watermarks of the sources, which exceed their ends where a transaction is open. */
  readonly #writtenEnds: Offsets
  /**
   * The end offsets of the repartition topics. Null if a commit has written to such a topic since the offsets were
   * listed.
   */
  #repartitionEnds: Offsets | null = null

  /** Starts a bounded run over the records that are committed at this point. */
  static async open(context: InstanceContext, layout: Layout, signal: AbortSignal): Promise<BoundedRun> {
    const call = { partitions: partitionsOf(layout, context.topology.sourceTopics), signal }
    const writtenEnds = await listTopicOffsets(context, { ...call, at: 'end' })
    return new BoundedRun(context, await listTopicOffsets(context, { ...call, at: 'stable-end' }), writtenEnds)
  }

  private constructor(context: InstanceContext, sourceEnds: Offsets, writtenEnds: Offsets) {
    this.#context = context
    this.sourceEnds = sourceEnds
    this.#writtenEnds = writtenEnds
    this.stopsAtMs = context.settings.until === 'caught-up' ? context.client.ports.clock.wallMs() : null
  }

  /** Returns undefined for a repartition topic. A source partition that was added during the run is not read. */
  endOffsetOf(topic: string, partition: number): number | undefined {
    if (!this.#context.topology.sourceTopics.includes(topic)) return undefined
    return this.sourceEnds.get(partitionKey({ topic, partition })) ?? 0
  }

  /**
   * Whether an open transaction hides records of a source partition from this run, so that the partition is not quiet.
   */
  isBlocked(topic: string, partition: number): boolean {
    const key = partitionKey({ topic, partition })
    return (this.#writtenEnds.get(key) ?? 0) > (this.sourceEnds.get(key) ?? 0)
  }

  /**
   * Whether all source topics have been read. After that, the loop commits whenever it is idle, because the remaining
   * input comes from its own commits.
   */
  hasReadSources({ running }: AssignedTasks): boolean {
    return running.length > 0 && running.every((task) => task.hasReadSources)
  }

  /**
   * The tasks that skip a round, because another of their sub-topology is further behind in event time. Otherwise a
   * calm partition would run months ahead, and all of its windows would stay open. A continuous run does not do this,
   * because it would delay live records.
   */
  tasksAhead(running: readonly ActiveTask[]): Set<ActiveTask> {
    const paced = running.filter(({ paceMs }) => paceMs !== null)
    const ahead = Map.groupBy(paced, ({ spec }) => spec.subtopology)
      .values()
      .flatMap((tasks) => {
        const earliestMs = Math.min(...tasks.map(({ paceMs }) => paceMs!))
        return tasks.filter(({ paceMs }) => paceMs! > earliestMs)
      })
    return new Set(ahead)
  }

  /** Called before each commit, because even a failed commit may have written records. */
  committing({ outputs }: Commit): void {
    const { repartitionTopics } = this.#context.topology
    if (repartitionTopics.some((topic) => outputs.has(topic))) this.#repartitionEnds = null
  }

  /**
   * Called after a commit. Sub-topologies can form cycles, so finished tasks may still have records in flight between
   * them.
   */
  async isComplete(tasks: AssignedTasks, signal: AbortSignal): Promise<boolean> {
    if (!tasks.areFinished) return false
    const call = { partitions: partitionsOf(tasks.host.layout, this.#context.topology.repartitionTopics), signal }
    this.#repartitionEnds ??= await listTopicOffsets(this.#context, { ...call, at: 'end' })
    const ends = this.#repartitionEnds
    const offsets = tasks.running.flatMap((task) => task.offsets)
    const isComplete = tasks.areFinished && offsets.every((one) => one.offset >= (ends.get(partitionKey(one)) ?? 0))
    if (isComplete && this.stopsAtMs !== null) for (const task of tasks.running) task.reportOpenResults()
    return isComplete
  }
}
