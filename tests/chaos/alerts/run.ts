/**
 * A real Prometheus watches four brokers with the shipped rules, whose times are shortened. Ordinary life must fire
 * nothing. Each fault must fire its alerts and no unrelated one, `ottla top` must name it, and its repair must end
 * both. The arguments select parts by their words.
 */
import assert from 'node:assert/strict'
import { systemClock } from '@ottla/base/time'
import { type Client, openClient } from '@ottla/client'
import { chosenParts, runParts } from '../../support/run-parts.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { type AlertEvent, EVENTS } from './events.ts'
import { liveOrdinarily, startApplications } from './ordinary-life.ts'
import { WatchedCluster } from './watched-cluster.ts'

/** The forecast of a disk needs five minutes of growth. */
const ALERT_WAIT = { intervalMs: 1000, timeoutMs: 480_000 }

async function observe(event: AlertEvent, cluster: WatchedCluster, client: Client): Promise<void> {
  const { name, alerts, consequences = [], top, cause } = event
  await using undo = new AsyncDisposableStack()
  const startMs = systemClock.monotonicMs()
  const elapsedSeconds = (): number => Math.round((systemClock.monotonicMs() - startMs) / 1000)
  const firstSeconds = new Map<string, number>()
  const haveFired = async () => {
    for (const alert of await cluster.fired()) if (!firstSeconds.has(alert)) firstSeconds.set(alert, elapsedSeconds())
    return alerts.every((alert) => firstSeconds.has(alert)) || { missing: `only ${[...firstSeconds.keys()]}` }
  }
  const wait = alerts.includes('OttlaDiskFilling') ? ALERT_WAIT : { ...ALERT_WAIT, timeoutMs: 150_000 }
  await Promise.all([cause({ cluster, client, undo }), waitUntil(`the alerts of "${name}"`, haveFired, wait)])
  const shown = await cluster.ottla('top', '--once')
  console.log(`\n${name}: ${Array.from(firstSeconds, ([alert, seconds]) => `${alert} after ${seconds} s`).join(', ')}`)
  console.log(
    shown
      .split(/^\d+ (?:hosts|brokers?), /m)[0]!
      .trimEnd()
      .replaceAll(/^/gm, '    '),
  )
  assert.match(shown, top)
  assert.deepEqual(
    [...firstSeconds.keys()].filter((alert) => ![...alerts, ...consequences].includes(alert)),
    [],
  )
}

async function untilCalm(cluster: WatchedCluster): Promise<void> {
  const isCalm = async () => {
    const left = await cluster.query('ALERTS or ottla_problem')
    return left.length === 0 || { missing: JSON.stringify(left) }
  }
  await waitUntil('all alerts and problems to end', isCalm, { intervalMs: 1000, timeoutMs: 400_000 })
}

const ORDINARY = 'ordinary life'
const parts = chosenParts(
  [
    { name: ORDINARY, run: () => liveOrdinarily(cluster, client) },
    ...EVENTS.map((event) => ({
      name: event.name,
      run: () => observe(event, cluster, client).finally(() => untilCalm(cluster)),
    })),
  ],
  process.argv.slice(2),
)

// Each process and each disk is cleaned up at an exit.
process.setMaxListeners(100)
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130))
await using stack = new AsyncDisposableStack()
const cluster = await WatchedCluster.open(stack)
for (const id of [1, 2, 3]) await cluster.start(id)
const client = stack.use(await openClient({ bootstrap: cluster.bootstrap }))
await startApplications(cluster, client, stack)
await cluster.start(4)
await cluster.startPrometheus()
if (parts[0]!.name !== ORDINARY) await cluster.ottla('cluster', 'balance', '--execute')
await runParts(parts)
