/**
 * The cost of a tenfold increase in partitions, topics, groups, connections or bytes per partition. The broker's time
 * and memory must grow at most linearly, and a request for a single entity must cost the same at every size. scale/
 * defines what is created and which requests are measured.
 */
import { statfsSync } from 'node:fs'
import { systemClock, systemTimers } from '@ottla/base/time'
import { residentMegabytes, spentBetween, threadTimes } from '../process-usage.ts'
import type { Row, Sample } from '../row.ts'
import { crowdOf, DIMENSIONS, type Dimension, join, make } from '../scale/dimensions.ts'
import { GROUP, MEMBER, OPERATIONS, TOPIC } from '../scale/operations.ts'
import { type Field, ownBrokers } from '../systems/field.ts'
import type { LiveBroker } from '../systems/system.ts'

const SETTLE_MS = 1000
const REST_MS = 3000
/** Each operation is repeated for this long, and at least a few times, after a warm-up of the same duration. */
const OPERATION_MS = 300
const REPEATS_MIN = 3
/** The disk space that records need, as a multiple of their size. */
const SPACE_FACTOR = 1.5

export function scaleRows({ bench, ottla, release }: Field): Row[] {
  const rowOf = (dimension: Dimension, size: number): Row => ({
    name: `scale: ${size.toLocaleString('en-US')} ${dimension.name}`,
    warmUp: 'none',
    roundsMax: 3,
    contenders: ownBrokers([ottla, release], async (system) => async () => {
      const [directory, count] = [bench.newPath(), bench.count(size)]
      checkSpace(bench.directory, count * (dimension.bytesEach ?? 0) * SPACE_FACTOR)
      const started = await system.start({ directory, keepsData: true, isComplete: true })
      const sample = await measure(started, { dimension, count })
      await using again = await system.start({ directory })
      return { ...sample, 'start ms': again.readyMs }
    }),
  })
  return DIMENSIONS.flatMap((dimension) => dimension.sizes.map((size) => rowOf(dimension, size)))
}

function checkSpace(directory: string, bytes: number): void {
  const { bavail, bsize } = statfsSync(directory)
  if (bavail * bsize < bytes) throw new Error(`The row needs ${Math.ceil(bytes / 1e9)} GB of free disk space`)
}

async function measure(
  started: LiveBroker,
  { dimension, count }: { dimension: Dimension; count: number },
): Promise<Sample> {
  await using broker = started
  await using stack = new AsyncDisposableStack()
  const crowd = await crowdOf(broker.bootstrap, stack)
  await make(crowd.client, [{ name: TOPIC, partitions: 1, replicationFactor: 1 }])
  const memberEpoch = await join(crowd.connection, GROUP, MEMBER)
  const sample = await measureCreation(broker, () => dimension.create(crowd, count))
  sample['CPU time of a second at rest ms'] =
    ((await cpuSeconds(broker, () => systemTimers.sleep(REST_MS))) / REST_MS) * 1e6
  const surrounding = { ...crowd, httpUrl: broker.httpUrl!, memberEpoch, nowMs: systemClock.wallMs() }
  for (const { metric, run } of OPERATIONS) {
    let repeats = 0
    const repeat = async (): Promise<void> => {
      const endMs = systemClock.monotonicMs() + OPERATION_MS
      for (repeats = 0; repeats < REPEATS_MIN || systemClock.monotonicMs() < endMs; repeats++) await run(surrounding)
    }
    await repeat()
    sample[metric] = ((await cpuSeconds(broker, repeat)) / repeats) * 1e6
  }
  return sample
}

async function measureCreation(broker: LiveBroker, create: () => Promise<void>): Promise<Record<string, number>> {
  const [megabytes, startMs] = [residentMegabytes(broker.pids[0]!), systemClock.monotonicMs()]
  let tookMs = 0
  const seconds = await cpuSeconds(broker, async () => {
    await create()
    tookMs = systemClock.monotonicMs() - startMs
    await systemTimers.sleep(SETTLE_MS)
  })
  return {
    'creation of all ms': tookMs,
    'CPU time of the creation ms': seconds * 1000,
    'memory for all MB': residentMegabytes(broker.pids[0]!) - megabytes,
  }
}

async function cpuSeconds({ pids }: LiveBroker, work: () => Promise<void>): Promise<number> {
  const before = threadTimes(pids)
  await work()
  return spentBetween(before, threadTimes(pids)).work
}
