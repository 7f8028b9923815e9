/**
 * Manual fault test of the client: `npm run interop -- faults [ottla|kafka] [--minutes 10] [--seed N]`. Producers and
 * group members run continuously while brokers are killed and paused, partitions are reassigned, connections are
 * delayed or dropped in the middle of a request or response, members join and leave, and handlers fail. Fails if an
 * acknowledged record is lost or duplicated, a key is reordered, a record is redelivered without a reason, progress
 * stalls for too long, too few sends succeed, or a leaked handle keeps the process alive.
 */
import { parseArgs } from 'node:util'
import { seededRandom } from '@ottla/base'
import { pause, systemClock, systemTimers } from '@ottla/base/time'
import { assertAtLeast } from '../../support/least-work.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { Workload } from './applications.ts'
import { CLUSTERS, type ClusterKind } from './clusters.ts'
import { FAULTS } from './injected-faults.ts'
import { Ledger } from './ledger.ts'

const MINUTE_MS = 60_000
/** A permanently stalled member is removed after 45 s, and another member takes over. */
const STALL_MS_MAX = 90_000
/** The producer attempts about 50,000 records a minute. */
const RECORDS_A_MINUTE_MIN = 5_000
const FINISH_MS_MAX = 180_000
const CHECK_INTERVAL_MS = 500
const REST_MS_MAX = 4_000
/** The time allowed for connections to finish closing. */
const END_MS_MAX = 5_000

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { minutes: { type: 'string', default: '10' }, seed: { type: 'string', default: '1' } },
})
const [kind = 'ottla'] = positionals
if (!(kind in CLUSTERS)) throw new Error(`Cannot run "${kind}": give ${Object.keys(CLUSTERS).join(' or ')}`)

const beganMs = systemClock.monotonicMs()
const print = (text: string): void => {
  const seconds = ((systemClock.monotonicMs() - beganMs) / 1000).toFixed(1).padStart(6)
  process.stdout.write(`${seconds} s  ${text}\n`)
}

async function untilHandled(ledger: Ledger): Promise<void> {
  for (let waitedMs = 0; ledger.openCount > 0 && waitedMs < FINISH_MS_MAX; waitedMs += CHECK_INTERVAL_MS)
    await systemTimers.sleep(CHECK_INTERVAL_MS)
}

async function watch(ledger: Ledger, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    ledger.checkStalls()
    await pause(CHECK_INTERVAL_MS, { timers: systemTimers, signal })
  }
}

async function run(): Promise<Ledger> {
  using directory = new TempDirectory('faults')
  await using cluster = await CLUSTERS[kind as ClusterKind](directory.path)
  const random = seededRandom(`faults ${values.seed}`)
  const ledger = new Ledger(() => systemClock.monotonicMs())
  const workload = await Workload.begin({ cluster, random, ledger, print })
  const over = new AbortController()
  const watching = watch(ledger, over.signal)
  const endMs = systemClock.monotonicMs() + Number(values.minutes) * MINUTE_MS
  while (systemClock.monotonicMs() < endMs) {
    const { name, act } = FAULTS[random.below(FAULTS.length)]!
    print(
      `${name}; ${ledger.storedCount} stored, ${ledger.openCount} of them not handled, ${ledger.redeliveredCount} redelivered`,
    )
    await act({ cluster, random, workload })
    await systemTimers.sleep(random.below(REST_MS_MAX))
  }
  print('no more faults')
  await workload.finishSending()
  await untilHandled(ledger)
  over.abort()
  await watching
  await workload.end()
  return ledger
}

const ledger = await run()
ledger.close()
if (ledger.longestStallMs > STALL_MS_MAX)
  ledger.faults.push(`A partition stalled for ${Math.round(ledger.longestStallMs / 1000)} s`)
const { storedCount, handledCount, redeliveredCount, failedSends, longestStallMs } = ledger
print(`${storedCount} stored, ${failedSends} sends failed, ${handledCount} handled, ${redeliveredCount} redelivered`)
print(`longest stall of a partition with pending records: ${Math.round(longestStallMs)} ms`)
for (const fault of ledger.faults) print(`WRONG: ${fault}`)
process.exitCode = ledger.faults.length > 0 ? 1 : 0
assertAtLeast(RECORDS_A_MINUTE_MIN * Number(values.minutes), { 'stored records': storedCount })
assertAtLeast((storedCount + failedSends) / 2, { 'successful sends': storedCount })

// The process exits on its own if no timer, socket or other handle is left.
const guard = setTimeout(() => {
  print(`WRONG: something keeps the process alive: ${process.getActiveResourcesInfo().join(', ')}`)
  process.exit(1)
}, END_MS_MAX)
guard.unref()
