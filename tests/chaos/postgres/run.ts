/**
 * Manual fault test of the metadata store: `npm run interop -- store-faults [--store postgres|etcd] [--pause 60] [STEP
 * …]`. Clients use three secured brokers while a leader is killed and another is paused, and while the store is
 * restarted, killed, paused, loses commits, and is exchanged for the other store and back. Prints the longest time
 * without an acknowledgement for each step, and the time from its end until an ACL and an offset were stored. Fails if
 * an acknowledged record, offset or ACL is lost.
 */
import assert from 'node:assert/strict'
import { parseArgs } from 'node:util'
import { systemClock, systemTimers } from '@ottla/base/time'
import { alterGroupOffsets, createAcls, listAcls, listGroupOffsets } from '@ottla/client/admin'
import { CertificateAuthority } from '../../support/certificates.ts'
import { OTTLA, succeed } from '../../support/processes.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { BROKER_IDS, SecurityFixture } from '../secured/security-fixture.ts'
import { SteadyLoad } from '../secured/steady-load.ts'
import { type FaultyStore, faultyEtcd, faultyPostgres } from './faulty-stores.ts'

const TOPIC = 'marks'
const BROKER_KILLED_MS = 3_000
/** Longer than a session. */
const BROKER_PAUSED_MS = 15_000
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { store: { type: 'string', default: 'postgres' }, pause: { type: 'string', default: '60' } },
})
assert.match(values.store, /^(postgres|etcd)$/)

const print = (text: string): void => void process.stdout.write(`${text}\n`)

// Each process and each directory of the test has an exit listener.
process.setMaxListeners(32)
await using stack = new AsyncDisposableStack()
const ca = stack.use(await CertificateAuthority.make())
/** The store in use, and the other one. */
let stores: [FaultyStore, FaultyStore]
await using cluster = await SecurityFixture.start(ca, [ca], {
  async store({ files, etcd, etcdUrlOf }) {
    stores = [await faultyPostgres(files, stack), faultyEtcd(etcd, etcdUrlOf)]
    if (values.store === 'etcd') stores.reverse()
    return (id) => stores[0].urlOf(id)
  },
})
const { brokers } = cluster
await using client = await cluster.openClient([ca])
await cluster.admit(client, { user: 'marker', topic: TOPIC, trusted: [ca] })
await using load = await SteadyLoad.start(cluster, { client, trusted: [ca] })
const marks: string[] = []

/** Creates an ACL and commits an offset, which must both exist at the end. */
async function mark(): Promise<void> {
  const name = `mark-${marks.length}`
  const who = { principal: `User:${name}`, host: '*', permission: 'allow', operation: 'read' } as const
  const outcomes = [
    ...(await createAcls(client, [{ ...who, resourceType: 'topic', resourceName: TOPIC, patternType: 'literal' }])),
    ...(await alterGroupOffsets(client, name, { offsets: [{ topic: TOPIC, partition: 0, offset: marks.length }] })),
  ]
  for (const { error } of outcomes) assert.ifError(error)
  marks.push(name)
}

async function recover(): Promise<void> {
  const { output } = await succeed(OTTLA, ['cluster', 'recover', stores[0].urlOf(1), '--execute', '--json'])
  assert.equal(JSON.parse(output.toString()).recovered, true)
}

/**
 * Restarts one broker at a time with the other store. The first one is on hold for the whole move, which may exceed the
 * limit of a startup.
 */
async function move(): Promise<void> {
  stores.reverse()
  for (const id of BROKER_IDS) {
    assert.equal((await brokers.broker(id).stop()).exitCode, 0)
    const broker = brokers.relaunch(id)
    await waitUntil('the hold', () => broker.logLines.some((line) => line.includes('cluster.on-hold')))
  }
  await recover()
  await Promise.all(BROKER_IDS.map((id) => brokers.broker(id).ready()))
}

const STEPS: Readonly<Record<string, () => Promise<void>>> = {
  async 'kill-broker'() {
    await brokers.broker(1).kill()
    await systemTimers.sleep(BROKER_KILLED_MS)
    await brokers.restart(1)
  },
  async 'pause-broker'() {
    brokers.broker(2).signal('SIGSTOP')
    await systemTimers.sleep(BROKER_PAUSED_MS)
    brokers.broker(2).signal('SIGCONT')
  },
  restart: () => stores[0].restart(),
  kill: () => stores[0].kill(),
  async pause() {
    stores[0].pause()
    await systemTimers.sleep(Number(values.pause) * 1000)
    stores[0].resume()
  },
  lose: () => stores[0].lose(mark).then(recover),
  move,
  'move-back': move,
}

try {
  await mark()
  for (const name of positionals.length > 0 ? positionals : Object.keys(STEPS)) {
    let changeMs = 0
    const step = async (): Promise<void> => {
      await STEPS[name]!()
      const endMs = systemClock.monotonicMs()
      // Brokers refuse connections while they restart after a hold.
      await waitUntil('a change', () =>
        mark().then(
          () => true,
          (error) => ({ missing: `${error}` }),
        ),
      )
      changeMs = Math.round(systemClock.monotonicMs() - endMs)
    }
    const gaps = Object.entries(await load.during(step)).map(([kind, ms]) => `${kind} ${ms} ms`)
    print(
      `${name}: no acknowledgement for ${gaps.join(', ')} at most; a change succeeded ${changeMs} ms after the step`,
    )
  }
  const principals = (await listAcls(client)).map(({ principal }) => principal)
  for (const [index, name] of marks.entries()) {
    assert.ok(principals.includes(`User:${name}`), `the ACL of ${name} exists`)
    assert.equal((await listGroupOffsets(client, name))[0]?.offset, index)
  }
  print(
    `all ${await load.finish(client)} acknowledged records, ${marks.length} ACLs and ${marks.length} offsets are stored`,
  )
} catch (error) {
  throw new Error(`The brokers' logs are\n${brokers.logs}`, { cause: error })
}
