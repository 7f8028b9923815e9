/**
 * Reports at startup anything that would prevent the broker from using its object store. The broker starts anyway,
 * because other topics do not need the store.
 */

import { type Logger, taskFields } from '@ottla/base/logging'
import { hasFailed } from '@ottla/base/objects'
import type { TimedStore } from './timed-store.ts'

export async function probeAtStartup(store: Pick<TimedStore, 'probe' | 'isEnding'>, logger: Logger): Promise<void> {
  try {
    await store.probe()
  } catch (error) {
    if (store.isEnding) return
    if (hasFailed(error, 'denied')) {
      logger.error(
        'The object store failed its startup check, so tiered and diskless topics will not work. Fix the cause; the broker retries automatically',
        { event: 'object-store.check-failed', ...taskFields('object-store'), error },
      )
    } else
      logger.warn('Cannot check the object store at startup. The broker will retry the check before its first upload', {
        event: 'object-store.check-postponed',
        ...taskFields('object-store'),
        error,
      })
  }
}
