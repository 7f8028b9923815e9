/** The random configuration of a `consumers` run: the application options and the injected faults. */
import type { GroupConsumerOptions } from '@ottla/client/consumer'
import type { Trial } from '../search/trial.ts'

export const INPUT = 'orders'
export const OUTPUT = 'invoices'
export const GROUP = 'billing'
export const PARTITIONS = 3

const PROTOCOLS = [
  { protocol: 'consumer' },
  { protocol: 'classic' },
  { protocol: 'classic', assignors: ['range'] },
] as const satisfies Partial<GroupConsumerOptions>[]

export type ConsumerSetup = ReturnType<typeof drawSetup>

export function drawSetup(trial: Trial) {
  const way = trial.pick('way', [
    'forEach',
    'forEach',
    'forEachBatch',
    'forEachBatch',
    'keys',
    'keys',
    'records',
    'batches',
  ])
  const commits = trial.pick('commits', ['auto', 'manual', 'transactions', 'transactions'])
  const isLoop = way === 'records' || way === 'batches'
  const isTransactional = commits === 'transactions'
  return {
    way,
    commits,
    isLoop,
    protocol: trial.pick<(typeof PROTOCOLS)[number]>('protocol', PROTOCOLS),
    /** Whether handlers use the handler context. If not, they call `consumer.commit` and `sendOffsets(consumer, record)`. */
    usesContext: !isLoop && trial.has('context'),
    concurrency: trial.pick('concurrency', [1, 2, PARTITIONS]),
    attempts: trial.pick('attempts', [1, 2, 4]),
    hasDeadLetters: trial.has('dead-letters'),
    hasSmallBuffer: trial.has('small-buffer', 4),
    seeks: trial.has('seek', 3),
    pauses: trial.has('pause'),
    leaves: trial.has('leave'),
    commitsInTimers: trial.has('timer-commits'),
    hasSecondMember: trial.has('second-member'),
    losesResponses: trial.has('lost-responses'),
    /**
     * Whether a member with a backlog is cut off for longer than its session, while a second member is there to take
     * over.
     */
    cutsOff: trial.has('cut-off', 4),
    fences: isTransactional && trial.has('fenced', 3),
    /** Handlers often outlast 20 ms, and sometimes 200 ms. */
    drainTimeoutMs: trial.pick('drain', [null, null, null, 0, 20, 200, Number.POSITIVE_INFINITY]),
  }
}
