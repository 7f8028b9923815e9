/** The broker settings, and the initial topics and group settings of a run. */
import { type ConfigResource, createTopics, incrementalAlterConfigs, type NewTopic } from '@ottla/client/admin'
import type { Trial } from '../search/trial.ts'
import { DEAD_LETTERS, EXTRA, GROUP, JOBS, type QueueContext, SCHEDULED } from './queue-context.ts'

type Settings = { readonly [name: string]: string }

export const SESSION_TIMEOUT_MS = 4_000

export function brokerSettings(trial: Trial, brokers: number): Settings {
  return {
    'min.insync.replicas': String(Math.min(2, brokers)),
    'offsets.topic.num.partitions': '1',
    'transaction.state.log.num.partitions': '1',
    'transaction.abort.timed.out.transaction.cleanup.interval.ms': '1000',
    'share.coordinator.state.topic.num.partitions': trial.pick('coordinator:partitions', ['1', '2']),
    'share.coordinator.snapshot.update.records.per.snapshot': trial.pick('coordinator:snapshots', ['500', '0', '5']),
    'share.coordinator.state.topic.prune.interval.ms': trial.pick('coordinator:pruning', ['300000', '2000']),
    'share.coordinator.cold.partition.snapshot.interval.ms': trial.pick('coordinator:cold', ['300000', '3000']),
    'group.share.min.record.lock.duration.ms': '1000',
    'group.share.min.session.timeout.ms': String(SESSION_TIMEOUT_MS),
    'group.share.session.timeout.ms': String(SESSION_TIMEOUT_MS),
    'group.share.min.heartbeat.interval.ms': '1000',
    'group.share.heartbeat.interval.ms': '1000',
    'broker.session.timeout.ms': '3000',
    'replica.lag.time.max.ms': '4000',
    'log.retention.check.interval.ms': '2000',
    'log.initial.task.delay.ms': '1000',
  }
}

/** The topics that exist at the start and have jobs. */
export function initialTopics({ plan }: QueueContext): string[] {
  const hasExtra = plan.topics.isRecreated && !plan.topics.isCreated
  return [JOBS, ...(hasExtra ? [EXTRA] : []), ...(plan.jobs.scheduledCount > 0 ? [SCHEDULED] : [])]
}

export function jobTopic({ plan, cluster }: QueueContext, name: string): NewTopic {
  const { partitions, retentionMs } = plan.topics
  const configs = { 'retention.ms': String(retentionMs), 'segment.ms': '3000', 'max.message.bytes': '1000000' }
  return { name, partitions: name === JOBS ? partitions : 1, replicationFactor: cluster.ids.length, configs }
}

export async function setUpQueue(context: QueueContext): Promise<void> {
  const { cluster, client, plan } = context
  const { group, jobs } = plan
  const configs = { 'errors.deadletterqueue.group.enable': 'true', 'max.message.bytes': '1000000' }
  const letters = { name: DEAD_LETTERS, partitions: 1, replicationFactor: cluster.ids.length, configs }
  const topics = initialTopics(context).map((name) => jobTopic(context, name))
  for (const { error } of await createTopics(client, group.hasDeadLetters ? [...topics, letters] : topics)) {
    if (error !== null) throw error
  }
  await configure(
    context,
    { type: 'group', name: GROUP },
    {
      'share.auto.offset.reset': group.startsAtLatest ? 'latest' : 'earliest',
      'share.record.lock.duration.ms': String(group.lockMs),
      'share.partition.max.record.locks': String(group.locksMax),
      'share.isolation.level': jobs.hasTransactions ? 'read_committed' : 'read_uncommitted',
      ...(group.hasDeadLetters && {
        'share.delivery.count.limit': String(group.deliveriesMax),
        'errors.deadletterqueue.topic.name': DEAD_LETTERS,
        'errors.deadletterqueue.copy.record.enable': 'true',
      }),
    },
  )
}

export async function configure(
  { client }: Pick<QueueContext, 'client'>,
  resource: ConfigResource,
  values: Settings,
): Promise<void> {
  const changes = Object.entries(values).map(([name, value]) => ({ name, operation: 'set' as const, value }))
  const [outcome] = await incrementalAlterConfigs(client, [{ resource, changes }])
  if (outcome!.error !== null) throw outcome!.error
}
