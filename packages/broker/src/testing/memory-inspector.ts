/** For tests: a batch inspector that runs on the event loop instead of in a thread. */

import { seededRandom } from '@ottla/base'
import { MemoryDisk } from '@ottla/base/disk'
import type { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { EventLoopThreads } from '@ottla/base/threads'
import { BatchInspector, type BatchInspectorOptions } from '../partition/leader/batch-inspector.ts'

export function memoryInspector(time: FakeTime, options: Partial<BatchInspectorOptions> = {}): BatchInspector {
  const clocks = { clock: time, timers: time }
  const threads = new EventLoopThreads({ ...clocks, disk: new MemoryDisk({ random: seededRandom(1), clock: time }) })
  return new BatchInspector({ ...clocks, threads, logger: new MemoryLogger(), ...options })
}
