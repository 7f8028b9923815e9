/**
 * An operator who changes the topics of a queue under load: creates and recreates them, adds partitions, deletes
 * records, and makes the dead-letter topic reject writes.
 */
import type { Random } from '@ottla/base'
import { createPartitions, createTopics, deleteRecords, deleteTopics } from '@ottla/client/admin'
import { isAt } from '../workloads/workload.ts'
import { hasOutcome } from './job-history.ts'
import { DEAD_LETTERS, EXTRA, JOBS, pause, type QueueContext } from './queue-context.ts'
import { configure, jobTopic } from './queue-setup.ts'

const PAUSE_MS_MAX = 4_000
const RETRY_MS = 300
const ADDED_PARTITIONS_MAX = 2

export class TopicOperator {
  readonly #context: QueueContext
  readonly #random: Random

  constructor(context: QueueContext) {
    this.#context = context
    this.#random = context.trial.random('operator')
  }

  /** Resolves when the load has ended, and the last change is complete. */
  async run(): Promise<void> {
    const { topics, group } = this.#context.plan
    const changes = [
      ...(topics.hasNewTopic ? [() => this.#createExtra()] : []),
      ...(topics.gainsPartitions ? [() => this.#addPartition()] : []),
      ...(topics.isTrimmed ? [() => this.#trim()] : []),
      ...(group.deadLetterOutageMsMax > 0 ? [() => this.#breakDeadLetters()] : []),
    ]
    while (changes.length > 0 && (await pause(this.#context, this.#random.below(PAUSE_MS_MAX)))) {
      await changes[this.#random.below(changes.length)]!().catch((error: Error) => this.#logFailure(error))
    }
  }

  #logFailure(error: Error): void {
    this.#context.trial.log(`the operator's request fails: ${error.message}`)
  }

  async #createExtra(): Promise<void> {
    const { cluster, client, plan, trial, history } = this.#context
    if (cluster.image.topicsByName.has(EXTRA)) {
      // Skip this operation during an outage, when a stale leader may acknowledge a job for the deleted topic, or a
      // retry may delete the new topic.
      if (!plan.topics.isRecreated || history.hasOpenOutage) return
      trial.log(`${EXTRA} is deleted`)
      trial.count('job topic deleted')
      await deleteTopics(client, [EXTRA])
    }
    trial.log(`${EXTRA} is created`)
    trial.count('job topic created')
    while (!cluster.image.topicsByName.has(EXTRA)) {
      await createTopics(client, [jobTopic(this.#context, EXTRA)]).catch((error: Error) => this.#logFailure(error))
      await cluster.time.sleep(RETRY_MS)
    }
  }

  async #addPartition(): Promise<void> {
    const { cluster, client, trial, plan } = this.#context
    const total = cluster.image.topicsByName.get(JOBS)!.partitions.length + 1
    if (total > plan.topics.partitions + ADDED_PARTITIONS_MAX) return
    trial.log(`${JOBS} grows to ${total} partitions`)
    trial.count('job partition added')
    await createPartitions(client, [{ name: JOBS, total }])
  }

  /** Deletes the oldest records of a partition, up to the first job that no handler has accepted. */
  async #trim(): Promise<void> {
    const { cluster, client, history, trial } = this.#context
    const topicPartition = {
      topic: JOBS,
      partition: this.#random.below(cluster.image.topicsByName.get(JOBS)!.partitions.length),
    }
    const jobs = history.jobs.filter((job) => isAt(topicPartition)(job) && !job.isAborted)
    const left = jobs.filter((job) => !hasOutcome(job, 'accepted'))
    if (left.some(({ stored }) => stored === null)) return
    const end = Math.max(0, ...jobs.map(({ stored }) => (stored?.offset ?? -1) + 1))
    const beforeOffset = Math.min(end, ...left.map(({ stored }) => stored!.offset))
    trial.log(`the records of ${JOBS}-${topicPartition.partition} before offset ${beforeOffset} are deleted`)
    await deleteRecords(client, [{ ...topicPartition, beforeOffset }])
  }

  /**
   * Makes the dead-letter topic reject writes by enabling compaction: a compacted topic rejects records without a key.
   * This is treated as an outage, because jobs whose dead letters are pending count against the lock limit.
   */
  async #breakDeadLetters(): Promise<void> {
    const { cluster, history, plan, trial } = this.#context
    // Skip this operation during another outage, when a failed request might leave the topic broken.
    if (history.isDisturbed(cluster.time.monotonicMs(), Infinity)) return
    const resource = { type: 'topic', name: DEAD_LETTERS } as const
    const outage = history.beginOutage(cluster.time.monotonicMs())
    trial.log(`${DEAD_LETTERS} rejects writes`)
    trial.count('dead-letter outage')
    await configure(this.#context, resource, { 'cleanup.policy': 'compact' })
    await cluster.time.sleep(this.#random.below(plan.group.deadLetterOutageMsMax))
    await configure(this.#context, resource, { 'cleanup.policy': 'delete' })
    trial.log(`${DEAD_LETTERS} accepts writes again`)
    outage.toMs = cluster.time.monotonicMs()
  }
}
