/**
 * Manual fault test of a secured cluster: `npm run interop -- secured`. Clients produce and consume continuously while
 * brokers are killed and restarted, and while all certificates are rotated to another CA. Prints the longest time
 * without an acknowledgement for each step. Fails if an acknowledged record is lost, duplicated or reordered.
 */
import assert from 'node:assert/strict'
import { systemClock } from '@ottla/base/time'
import { CertificateAuthority } from '../../support/certificates.ts'
import { BROKER_IDS, SecurityFixture } from './security-fixture.ts'
import { SteadyLoad } from './steady-load.ts'

const RELOADED = /reloaded its certificates/

const print = (text: string): void => void process.stdout.write(`${text}\n`)

using old = await CertificateAuthority.make()
using next = await CertificateAuthority.make()
const both = [old, next]
await using cluster = await SecurityFixture.start(old, [old])
const { brokers, files } = cluster

/** Performs a rolling restart with clean shutdowns. */
async function restartAll(): Promise<void> {
  for (const id of BROKER_IDS) {
    assert.equal((await brokers.broker(id).stop()).exitCode, 0, `broker ${id} stops`)
    await brokers.restart(id)
    await load.flows()
  }
}

async function killAll(): Promise<void> {
  for (const id of BROKER_IDS) {
    await brokers.broker(id).kill()
    await brokers.restart(id)
    await load.flows()
  }
}

/** Changes files, and waits for running brokers to reload them. */
async function reloaded(change: () => Promise<void> | void): Promise<void> {
  const before = BROKER_IDS.map((id) => brokers.broker(id).logLines.length)
  await change()
  for (const [i, id] of BROKER_IDS.entries()) {
    let from = before[i]!
    for (let line = ''; !RELOADED.test(line); ) [line = ''] = await brokers.broker(id).logLinesFrom(from++, 1)
  }
}

/**
 * Updates the trust store without restarting any broker. etcd is restarted, because it loads its trust store only at
 * startup; this also makes the brokers reconnect.
 */
async function trustEverywhere(authorities: readonly CertificateAuthority[]): Promise<void> {
  await reloaded(() => files.trust(authorities))
  await cluster.restartEtcd()
}

async function certifyEverything(): Promise<void> {
  await reloaded(async () => {
    for (const id of BROKER_IDS) await files.certify(`broker-${id}`, next)
  })
  await files.certify('etcd', next)
}

const STEPS: readonly (readonly [string, () => Promise<void>])[] = [
  ['each broker is killed by kill -9', killAll],
  ['each broker is restarted', restartAll],
  ['a second CA is trusted', () => trustEverywhere(both)],
  ['all certificates are rotated to the second CA', certifyEverything],
  ['the first CA is no longer trusted', () => trustEverywhere([next])],
]

await using client = await cluster.openClient(both)
await using load = await SteadyLoad.start(cluster, { client, trusted: both })
try {
  for (const [name, act] of STEPS) {
    const startMs = systemClock.monotonicMs()
    const gaps = Object.entries(await load.during(act)).map(([kind, ms]) => `${kind} ${ms} ms`)
    const seconds = Math.round((systemClock.monotonicMs() - startMs) / 1000)
    print(`${name} (${seconds} s): without an acknowledgement for ${gaps.join(', ')} at most`)
  }
  await using later = await cluster.openClient([next])
  await assert.rejects(cluster.openClient([old]), /not trusted/)
  print(`all ${await load.finish(later)} acknowledged records are stored once and in order`)
} catch (error) {
  throw new Error(`The brokers' logs are\n${brokers.logs}`, { cause: error })
}
