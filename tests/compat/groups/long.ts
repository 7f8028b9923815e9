/**
 * Soak test of all third-party clients with all their assignors: `npm run interop -- groups-long [SECONDS] [NAME]`
 * (default 600). In the first half, each group repeats its lifecycle (lifecycle.ts). In the second half, the last group
 * of each kind consumes records and must not rebalance. Members heartbeat and refresh metadata five times per second,
 * 15 times as often as by default, so 40 s here correspond to ten minutes with defaults. Prints a line per lifecycle,
 * and exits with 1 if one failed.
 */
import { systemClock } from '@ottla/base/time'
import { needs } from '../../support/debian.ts'
import { assertAtLeast } from '../../support/least-work.ts'
import { connect } from '../../support/requests.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { startBrokerOfGroups } from './broker-of-groups.ts'
import { type GroupClient, INSTALLED_CLIENTS } from './clients.ts'
import { GroupObserver } from './group-view.ts'
import { GroupLifecycle } from './lifecycle.ts'

const SECONDS_DEFAULT = 600

interface Context {
  readonly observer: GroupObserver
  readonly bootstrap: string
}

/** Resolves with the number of failures. */
async function main(seconds: number, only: RegExp): Promise<number> {
  const { skip } = await needs('kcat', 'python3-confluent-kafka')
  if (skip !== undefined) throw new Error(`Cannot run: ${skip}`)
  using directory = new TempDirectory('groups-long')
  await using broker = await startBrokerOfGroups({ dataDir: directory.of('data') })
  await using observer = new GroupObserver(await connect(broker))
  const startMs = systemClock.monotonicMs()
  const ends = { lifecyclesMs: startMs + seconds * 500, restMs: startMs + seconds * 1000 }
  const kinds = INSTALLED_CLIENTS.flatMap((client) =>
    Object.keys(client.assignors).map((assignor) => ({ client, assignor })),
  )
  const wanted = kinds.filter(({ client, assignor }) => only.test(`${client.name} ${assignor}`))
  assertAtLeast(1, { 'kinds of clients': wanted.length })
  const context = { observer, bootstrap: broker.bootstrap }
  const runs = wanted.map(async (kind) => await runKind(kind, { ...context, ...ends }))
  const failures = (await Promise.all(runs)).filter((isFine) => !isFine).length
  console.log(`${failures} of ${wanted.length} failed`)
  return failures
}

interface Kind {
  readonly client: GroupClient
  readonly assignor: string
}

async function runKind({ client, assignor }: Kind, options: Context & { lifecyclesMs: number; restMs: number }) {
  const { observer, bootstrap, lifecyclesMs, restMs } = options
  const title = `${client.name} ${assignor}`
  try {
    for (let round = 1; ; round++) {
      const group = `${title} ${round}`.replace(/[^A-Za-z0-9.-]+/g, '-')
      await using lifecycle = new GroupLifecycle({ observer, bootstrap, group, client, assignor })
      await lifecycle.run()
      console.log(`${title}: lifecycle ${round} completed`)
      if (systemClock.monotonicMs() < lifecyclesMs) continue
      const batches = await rest(lifecycle, restMs)
      console.log(`${title}: no rebalance during ${batches} batches of new records`)
      return true
    }
  } catch (error) {
    console.log(`${title} failed: ${error instanceof Error ? error.message : String(error)}`)
    return false
  }
}

async function rest(lifecycle: GroupLifecycle, endMs: number): Promise<number> {
  let batches = 0
  do {
    await lifecycle.getsRecords()
    await lifecycle.assertStable()
    batches++
  } while (systemClock.monotonicMs() < endMs)
  return batches
}

const [seconds = SECONDS_DEFAULT, only = ''] = process.argv.slice(2)
process.exitCode = (await main(Number(seconds), new RegExp(only))) === 0 ? 0 : 1
