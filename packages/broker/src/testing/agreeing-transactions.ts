/** For tests of leaders: stub transaction coordinators that accept every request. */
import type { Timers } from '@ottla/base/time'
import { LeaderTransactions } from '../coordinator/transaction/leader-transactions.ts'

export function agreeingTransactions(timers: Timers): LeaderTransactions {
  return new LeaderTransactions({
    addPartitionsManager: { send: async () => 'NONE' },
    isKnownIn: () => false,
    coordinatorEpochOf: () => Number.POSITIVE_INFINITY,
    timers,
    settings: () => ({ verifies: true, retryMs: 20, retryMsMax: 100 }),
  })
}
