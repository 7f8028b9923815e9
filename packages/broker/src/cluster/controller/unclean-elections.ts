/**
 * Elects a leader when no member of the ISR or the ELR is available. An unclean recovery chooses among the replicas
 * that may have lost records in an unclean shutdown, and an unclean election chooses among all replicas. The live
 * replicas are queried first, because the replica with the most complete log must lead. The queries take time, so they
 * run outside the controller's operation queue. If the controller fails in the meantime, the partition still has no
 * leader, and the next controller repeats the queries. Each partition gets a leader as soon as its own replicas have
 * responded.
 */
import type { Logger } from '@ottla/base/logging'
import type { Clock } from '@ottla/base/time'
import type { BrokerConfig } from '@ottla/config'
import type { MetadataImage } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import { type ElectedPartition, type ElectLeaders, notController, type Outcome } from '../commands/controller-client.ts'
import { isResponseValid, planElectLeaders, type Recovery, uncleanQueries } from './leader-election-plans.ts'
import type { PartitionChangeCounters } from './partition-change-counters.ts'
import type { Plan } from './plan.ts'
import type { ReplicaLogQueries, ReplicaQuery } from './replica-log-queries.ts'
import { partitionKey } from './replica-logs.ts'

export interface UncleanElectionOptions {
  readonly recovery: Recovery
  readonly counters: Pick<PartitionChangeCounters, 'uncleanElections' | 'uncleanRecoveries'>
  readonly replicaLogs: Pick<ReplicaLogQueries, 'query'>
  readonly image: () => MetadataImage
  readonly config: () => BrokerConfig
  readonly clock: Clock
  readonly logger: Logger
  /** Aborted when the controller's term ends or the broker stops. */
  readonly ended: AbortSignal
  /** Executes a plan in the controller's operation queue. */
  readonly operate: <Success>(plan: (image: MetadataImage) => Plan<Success>) => Promise<Outcome<Success>>
}

/** The maximum number of partitions that one log message lists. */
const NAMED_MAX = 10

/**
 * The election waits up to one session timeout for unresponsive replicas. By then a dead broker has lost its session,
 * and a live broker may stay unresponsive for a long time. A `complete` recovery can safely fail and be retried, so it
 * waits for only one query attempt.
 */
export async function electUncleanly(
  partitions: ElectLeaders['partitions'],
  options: UncleanElectionOptions,
): Promise<Outcome<ElectedPartition[]>> {
  const { replicaLogs, image, config, clock, recovery, ended, operate } = options
  const deadlineMs = clock.monotonicMs() + (recovery === 'complete' ? 0 : config().int('broker.session.timeout.ms'))
  const elected = new Map<string, ElectedPartition>()
  const remaining = () => uncleanQueries(image(), partitions, config()).filter((one) => !elected.has(nameOf(one)))
  // The recovery timeout applies to one leader epoch only, so do not retry here. `election-scheduler.ts` schedules any
  // retry.
  const toRetry = recovery === 'timeout' ? () => [] : remaining
  for (let queries = remaining(); queries.length > 0 && !ended.aborted; queries = toRetry()) {
    for await (const known of replicaLogs.query(queries, { deadlineMs, signal: ended })) {
      if (ended.aborted) break
      const responded = queries.filter(({ topicId, index }) => known.has(partitionKey(topicId, index)))
      const isPastDeadline = recovery === 'unclean' && clock.monotonicMs() >= deadlineMs
      const outcomes = await operate((newest) => {
        const valid = isPastDeadline ? responded : stillValid(responded, uncleanQueries(newest, responded, config()))
        return planElectLeaders(
          newest,
          { election: 'unclean', partitions: valid },
          { config: config(), known, recovery },
        )
      })
      if (outcomes instanceof ProtocolError) return outcomes
      report(outcomes, options)
      for (const outcome of outcomes) elected.set(nameOf(outcome), outcome)
      // Query the remaining partitions again immediately, including the replicas that have come back online.
      if (outcomes.length < responded.length) break
    }
  }
  if (ended.aborted) return notController()
  return await withOthers(partitions, elected, options)
}

/** Filters out the partitions whose responses are stale. */
function stillValid(responded: readonly ReplicaQuery[], now: readonly ReplicaQuery[]): ReplicaQuery[] {
  const newest = new Map(now.map((query) => [nameOf(query), query]))
  return responded.filter((query) => {
    const current = newest.get(nameOf(query))
    return current === undefined || isResponseValid(current, query)
  })
}

/** Adds the outcomes of the partitions that need no unclean election, in the order of the request. */
async function withOthers(
  partitions: ElectLeaders['partitions'],
  elected: Map<string, ElectedPartition>,
  { config, operate }: UncleanElectionOptions,
): Promise<Outcome<ElectedPartition[]>> {
  const outcomes = await operate((newest) => {
    return planElectLeaders(newest, { election: 'unclean', partitions }, { config: config() })
  })
  if (outcomes instanceof ProtocolError) return outcomes
  const all = outcomes.map((outcome) => {
    const name = nameOf(outcome)
    const earlier = elected.get(name)
    elected.delete(name)
    return earlier ?? outcome
  })
  return [...all, ...elected.values()]
}

function nameOf({ topic, index }: { readonly topic: string; readonly index: number }): string {
  return `${index}/${topic}`
}

const RISKS = {
  complete:
    'Unclean leader election: the last replica that had all committed records may have lost some, so the most complete replica was elected. Compare the offsets that each replica reported',
  timeout:
    'Elected leaders that had an unclean shutdown, because unclean.recovery.timeout.ms expired before all candidates reported their log end offsets. The new leaders may lack acknowledged records. Start the missing brokers, and check their logs for truncation',
  unclean:
    'Unclean leader election: no in-sync replica was available, so the new leaders may lack acknowledged records. Compare the offsets that each replica reported',
} as const

function report(outcomes: readonly ElectedPartition[], { recovery, counters, logger }: UncleanElectionOptions): void {
  const elected = outcomes.filter(({ error }) => error === null)
  const risky = elected.filter(({ replicas }) => replicas !== undefined)
  const complete = elected.length - risky.length
  counters.uncleanRecoveries.complete.add(complete)
  if (complete > 0)
    logger.info('Elected leaders after comparing the logs of all candidates', {
      event: 'election.recovery-completed',
      partitions: complete,
    })
  if (risky.length === 0) return
  counters.uncleanElections.add(risky.length)
  if (recovery === 'timeout') counters.uncleanRecoveries.timeout.add(risky.length)
  const named = risky.slice(0, NAMED_MAX).map(({ topic, index, replicas }) => `${topic}-${index}: ${replicas}`)
  logger.warn(RISKS[recovery], {
    event: recovery === 'timeout' ? 'election.recovery-timed-out' : 'election.unclean',
    partitions: risky.length,
    replicas: named.join('; '),
  })
}
