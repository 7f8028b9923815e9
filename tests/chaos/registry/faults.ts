/**
 * Clients register schemas concurrently on three brokers, while brokers are killed and paused. No id may
 * map to two schemas, no version may map to two ids, and every acknowledged schema must be readable immediately on
 * another broker, and eventually on all brokers.
 * Usage: `npm run interop -- registry-faults [--seconds 60] [--seed TEXT]`.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { seededRandom } from '@ottla/base'
import { BrokerCluster } from '../../support/broker-cluster.ts'
import { assertAtLeast } from '../../support/least-work.ts'
import { reservePorts } from '../../support/ports.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { schemaOf, send } from './requests.ts'

const CLIENTS_PER_BROKER = 2
const SUBJECTS = 10
const SETTINGS = [
  'broker.session.timeout.ms=3000',
  'broker.heartbeat.interval.ms=500',
  'transaction.state.log.replication.factor=3',
  'transaction.state.log.num.partitions=3',
]

interface Acknowledged {
  readonly subject: string
  readonly version: number
  readonly id: number
  readonly schema: string
}

const { values } = parseArgs({
  options: { seconds: { type: 'string', default: '60' }, seed: { type: 'string', default: '1' } },
})
const random = seededRandom(values.seed)
const ports = await reservePorts(3)
const urls = ports.map((port) => `http://127.0.0.1:${port}/registry`)
await using cluster = await BrokerCluster.start({
  brokers: 3,
  settings: SETTINGS,
  listen: (id) => `127.0.0.1:${ports[id - 1]}`,
})

const acknowledged: Acknowledged[] = []
const violations: string[] = []
const counts = { kills: 0, pauses: 0, unknownOutcomes: 0, readsElsewhere: 0 }
const failures = new Map<string, number>()
let isOver = false

// The first registration creates the topic with a replica on each running broker.
await register(0, 'first')
const clients = urls.flatMap((_, broker) => Array.from({ length: CLIENTS_PER_BROKER }, (_, n) => runClient(broker, n)))
await injectFaults(performance.now() + 1000 * Number(values.seconds))
isOver = true
await Promise.all(clients)
checkUnique('id', ({ id }) => `${id}`)
checkUnique('version', ({ subject, version }) => `${subject} ${version}`)
for (const url of urls) await checkStored(url)

console.log(`${acknowledged.length} acknowledged registrations,`, counts)
if (failures.size > 0) console.log('Error responses:', failures)
console.log(violations.length === 0 ? 'No violations' : violations.join('\n'))
process.exitCode = violations.length === 0 ? 0 : 1
assertAtLeast(10, {
  'acknowledged registrations': acknowledged.length,
  'reads at another broker': counts.readsElsewhere,
})
assertAtLeast(1, { faults: counts.pauses + counts.kills })

async function runClient(broker: number, client: number): Promise<void> {
  for (let count = 0; !isOver; count++) await register(broker, `${broker}-${client}-${count}`)
}

async function register(broker: number, variant: string): Promise<void> {
  const subject = `s${random.below(SUBJECTS)}`
  const schema = schemaOf(subject, variant)
  const reply = await send(`${urls[broker]}/subjects/${subject}/versions`, { body: { schema } }).catch(() => null)
  if (reply?.status !== 200) {
    counts.unknownOutcomes++
    const failure = reply && `${reply.status} ${reply.body.message}`
    if (failure !== null) failures.set(failure, (failures.get(failure) ?? 0) + 1)
    if (reply !== null && reply.status < 500) violations.push(`a valid schema was rejected: ${failure}`)
    return await sleep(200)
  }
  const one = { subject, schema, id: reply.body.id!, version: reply.body.version! }
  acknowledged.push(one)
  // A read that is queued at a paused broker is processed on resume, when that broker's state is most stale.
  const other = urls[(broker + 1 + random.below(2)) % urls.length]
  void send(`${other}/schemas/ids/${one.id}`).then(
    ({ status, body }) => {
      if (status >= 500) return
      counts.readsElsewhere++
      if (body.schema !== schema)
        violations.push(`${other} responds to the acknowledged id ${one.id} with ${JSON.stringify(body)}`)
    },
    () => {},
  )
}

async function injectFaults(untilMs: number): Promise<void> {
  for (let round = 0; performance.now() < untilMs; round++) {
    await sleep(2_000 + random.below(2_000))
    const id = 1 + random.below(3)
    if (round % 2 === 0) {
      counts.pauses++
      cluster.broker(id).signal('SIGSTOP')
      await sleep(1_000 + random.below(6_000))
      cluster.broker(id).signal('SIGCONT')
    } else {
      counts.kills++
      await cluster.broker(id).kill()
      await sleep(random.below(2_000))
      await cluster.restart(id)
    }
  }
}

/** Checks that `keyOf` is unique among the acknowledged registrations, each of which has a distinct schema. */
function checkUnique(name: string, keyOf: (one: Acknowledged) => string): void {
  for (const [key, same] of Map.groupBy(acknowledged, keyOf)) {
    if (same.length > 1) violations.push(`the ${name} ${key} was given to ${same.length} schemas`)
  }
}

async function checkStored(url: string): Promise<void> {
  await waitUntil(`the registry at ${url}`, async () => (await send(`${url}/subjects`)).status === 200, {
    timeoutMs: 60_000,
  })
  for (const { subject, version, id, schema } of acknowledged) {
    const { body } = await send(`${url}/subjects/${subject}/versions/${version}`)
    if (body.id !== id || body.schema !== schema) violations.push(`${url} has lost id ${id}: ${JSON.stringify(body)}`)
  }
}
