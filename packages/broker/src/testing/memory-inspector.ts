/** For tests: an inspector of batches whose thread is the event loop. */
import { MemoryDisk } from '@ottla/base/disk/memory-disk.ts'
import { MemoryLogger } from '@ottla/base/logging/memory-logger.ts'
import { seededRandom } from '@ottla/base/random.ts'
import { EventLoopThreads } from '@ottla/base/threads/event-loop-threads.ts'
import type { FakeTime } from '@ottla/base/time/fake-time.ts'
import { BatchInspector, type BatchInspectorOptions } from '../partition/leader/batch-inspector.ts'

export function memoryInspector(time: FakeTime, options: Partial<BatchInspectorOptions> = {}): BatchInspector {
  const clocks = { clock: time, timers: time }
  const threads = new EventLoopThreads({ ...clocks, disk: new MemoryDisk({ random: seededRandom(1), clock: time }) })
  return new BatchInspector({ ...clocks, threads, logger: new MemoryLogger(), ...options })
}
