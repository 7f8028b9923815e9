/** The startup time and the memory of a broker. Each round starts a new process. */
import { rmSync } from 'node:fs'
import { systemTimers } from '@ottla/base/time'
import { cacheBacklog, fillBacklog, readBacklog } from '../loads/replay.ts'
import { residentMegabytes } from '../process-usage.ts'
import type { Row } from '../row.ts'
import { type Field, ownBrokers } from '../systems/field.ts'

/** A broker is considered idle after this time without requests. */
const SETTLE_MS = 2000
/** Each reader fetches 1 MiB of one partition, twice. */
const READERS = { readers: 1000, records: 1500, options: ['-p', 1] }

export function footprintRows({ bench, ottla, release, kafka }: Field): Row[] {
  const startup = ownBrokers([ottla, release, kafka], async (system) => async () => {
    await using broker = await system.start()
    await systemTimers.sleep(SETTLE_MS)
    return { 'ready after ms': broker.readyMs, 'idle MB': residentMegabytes(broker.pids[0]!) }
  })
  const readers = ownBrokers([ottla, release], async (system, stack) => {
    const kept = { directory: bench.newPath(), keepsData: true }
    stack.defer(() => rmSync(kept.directory, { recursive: true, force: true }))
    await using writer = await system.start(kept)
    await fillBacklog(bench, writer)
    return async () => {
      await using broker = await system.start(kept)
      await cacheBacklog(broker)
      await readBacklog(bench, broker, READERS)
      return { 'peak MB': residentMegabytes(broker.pids[0]!, 'VmHWM') }
    }
  })
  const common = { warmUp: 'none' } as const
  return [
    { ...common, name: 'footprint: startup', contenders: startup, shown: ['ready after ms', 'idle MB'] },
    { ...common, name: 'footprint: 1,000 backlog readers', contenders: readers, shown: ['peak MB'] },
  ]
}
