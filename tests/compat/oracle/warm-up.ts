/**
 * Prepares every broker before the first scenario: creates an internal topic, and waits until the broker is ready for
 * all requests.
 */

import { errorCode } from '@ottla/protocol'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { DescribeGroups } from '@ottla/protocol/apis/15-describe-groups.ts'
import { ListGroups } from '@ottla/protocol/apis/16-list-groups.ts'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import { InitProducerId } from '@ottla/protocol/apis/22-init-producer-id.ts'
import type { ProfileName } from './profiles.ts'
import { runScenario, type Target } from './run.ts'
import { call, scenario } from './scenario.ts'

const GROUP_ID_NOT_FOUND = errorCode('GROUP_ID_NOT_FOUND')

const INTERNAL = {
  name: '__consumer_offsets',
  numPartitions: 1,
  replicationFactor: 1,
  assignments: [],
  configs: [{ name: 'cleanup.policy', value: 'compact' }],
}

/** Before version 6, a group that does not exist is described without an error. */
const isLoaded = ({ groups }: { groups: { errorCode: number }[] }): boolean =>
  [GROUP_ID_NOT_FOUND, 0].includes(groups[0]!.errorCode)
const isReady = (reply: { errorCode: number }) => reply.errorCode === 0

const WARM_UP = scenario(CreateTopics, 'warm up', {
  covers: [],
  steps: [
    call(InitProducerId, { transactionalId: null, transactionTimeoutMs: 1000 }, { until: isReady }),
    call(CreateTopics, { topics: [INTERNAL], timeoutMs: 5000 }),
    call(ListGroups, {}, { until: isReady }),
    call(DescribeGroups, { groups: ['nobody'] }, { until: isLoaded as never }),
  ],
})

const WITH_TRANSACTIONS: readonly ProfileName[] = ['transactions', 'impatient', 'guarded']

/** The broker creates `__transaction_state` automatically. */
const WARM_UP_TRANSACTIONS = scenario(FindCoordinator, 'warm up transactions', {
  covers: [],
  steps: [
    call(FindCoordinator, { key: 'warm-up', keyType: 1 }, { version: 3, until: isReady }),
    call(InitProducerId, { transactionalId: 'warm-up', transactionTimeoutMs: 1000 }, { until: isReady }),
  ],
})

/** The broker creates `__share_group_state` automatically. */
const WARM_UP_SHARES = scenario(FindCoordinator, 'warm up share groups', {
  covers: [],
  steps: [
    call(
      FindCoordinator,
      { coordinatorKeys: ['warm-up:b3R0bGFfdW5rbm93bl9pZA:0'], keyType: 2 },
      {
        version: 6,
        until: (({ coordinators }: { coordinators: { errorCode: number }[] }) => isReady(coordinators[0]!)) as never,
      },
    ),
  ],
})

export async function warmUp(target: Target, profile: ProfileName): Promise<void> {
  await runScenario(WARM_UP, CreateTopics.versions[1], target)
  if (profile === 'shares') await runScenario(WARM_UP_SHARES, 6, target)
  if (WITH_TRANSACTIONS.includes(profile)) await runScenario(WARM_UP_TRANSACTIONS, 3, target)
}
