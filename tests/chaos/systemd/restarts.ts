/** When the unit restarts the brokers of one machine: after one of them is killed, and after starts that fail. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { uptime } from 'node:os'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { Hosts } from '../hosts/hosts.ts'
import { Machine } from './machine.ts'
import { block, POLL, type SiteOptions } from './site.ts'

/** An address for documentation, which only the machine's own loopback interface gets. */
const LATE_ADDRESS = '192.0.2.1'
/** By default, systemd gives a service up after five. */
const FAILED_STARTS = 7
const OVERRIDE = '/etc/systemd/system/ottla.service.d/override.conf'

export async function restarts(options: Omit<SiteOptions, 'store'>): Promise<void> {
  console.log('Restarts on one machine')
  await using stack = new AsyncDisposableStack()
  const place = { directory: stack.use(new TempDirectory('restarts')).path, host: stack.use(new Hosts(1)).all[0]! }
  const machine = stack.use(await Machine.boot('kafka1', { ...options, ...place }))
  await machine.run(block('production', '.deb'))
  if (options.unit !== undefined)
    await machine.write('/etc/systemd/system/ottla.service', readFileSync(options.unit, 'utf8'))
  await killOneBroker(machine)
  await startWithoutData(machine)
  await startBeforeAddress(machine)
  await waitForAddress(machine)
}

/** A unit that kept trying would start the broker in the middle of a restore. */
async function startWithoutData(machine: Machine): Promise<void> {
  await machine.run(
    `systemctl stop ottla; rm -r /var/lib/ottla ${OVERRIDE}; systemctl daemon-reload; systemctl start ottla`,
  )
  await waitUntil('the end of the restarts', async () => (await propertyOf(machine, 'ActiveState')) === 'failed', POLL)
  console.log(`  no data: the broker stays down after ${await propertyOf(machine, 'NRestarts')} failed starts`)
  await machine.run('rm -r /var/lib/ottla /var/lib/ottla-identity/*; systemctl reset-failed ottla')
}

async function startBeforeAddress(machine: Machine): Promise<void> {
  await machine.write('/etc/ottla/server.properties', `listeners=PLAINTEXT://${LATE_ADDRESS}:9092\n`)
  await machine.write(OVERRIDE, `${block('../../deploy/README', 'StartLimitIntervalSec')}\n${bootWait(0)}`)
  await machine.run('systemctl daemon-reload; systemctl enable --now ottla')
  const hasFailedOften = async (): Promise<boolean> => {
    assert.notEqual(await propertyOf(machine, 'ActiveState'), 'failed', 'systemd has given the broker up')
    return Number(await propertyOf(machine, 'NRestarts')) >= FAILED_STARTS
  }
  await waitUntil('the failed starts', hasFailedOften, POLL)
  await machine.run(`ip address add ${LATE_ADDRESS}/32 dev lo`)
  await moveRecord(machine, `${LATE_ADDRESS}:9092`)
  console.log(`  a late address: the broker serves after ${await propertyOf(machine, 'NRestarts')} failed starts`)
}

async function waitForAddress(machine: Machine): Promise<void> {
  assert.match(await machine.run('systemctl cat ottla'), /^Environment=OTTLA_BOOT_WAIT_SECONDS=180$/m)
  await machine.write('/etc/ottla/server.properties', `listeners=PLAINTEXT://${LATE_ADDRESS}:9094\n`)
  await machine.write(OVERRIDE, bootWait(Math.ceil(uptime()) + 180))
  await machine.run(
    `systemctl stop ottla; ip address del ${LATE_ADDRESS}/32 dev lo; systemctl daemon-reload; systemctl start ottla`,
  )
  const isWaiting = async () => (await machine.run('cat /var/log/ottla.log')).includes('server.waiting-for-address')
  await waitUntil('the wait for the address', isWaiting, POLL)
  await machine.run(`ip address add ${LATE_ADDRESS}/32 dev lo`)
  await moveRecord(machine, `${LATE_ADDRESS}:9094`)
  assert.equal(await propertyOf(machine, 'NRestarts'), '0')
  console.log('  a late address at boot: the broker serves at its first start')
}

/** The machine has the uptime of its host, so the unit's own limit may or may not have passed. */
function bootWait(seconds: number): string {
  return `[Service]\nEnvironment=OTTLA_BOOT_WAIT_SECONDS=${seconds}\n`
}

async function killOneBroker(machine: Machine): Promise<void> {
  await machine.write('/etc/ottla/server.properties', '')
  const override = '[Service]\nEnvironment="OTTLA_OPTIONS=--brokers 2"\n'
  await machine.write(OVERRIDE, override)
  await machine.run('systemctl daemon-reload; systemctl start ottla')
  await moveRecord(machine, '127.0.0.1:9092')
  const pidAt = async (port: number) => /pid=(\d+)/.exec(await machine.run(`ss -ltnp sport ${port}`))![1]
  const survivor = await pidAt(9092)
  // The machine has no memory controller, through which systemd would learn that the kernel has sent this signal.
  assert.equal(await propertyOf(machine, 'OOMPolicy'), 'continue')
  await machine.run(`kill -KILL ${await pidAt(9093)}`)
  await moveRecord(machine, '127.0.0.1:9093')
  assert.equal(await pidAt(9092), survivor)
  console.log('  a killed broker: it returns, and the other keeps running')
}

async function propertyOf(machine: Machine, name: string): Promise<string> {
  return (await machine.run(`systemctl show --value -p ${name} ottla`)).trim()
}

async function moveRecord(machine: Machine, address: string): Promise<void> {
  const ottla = `ottla -b ${address}`
  const topic = address.replace(':', '-')
  await waitUntil(
    address,
    () =>
      machine.run(`${ottla} topic create ${topic}`).then(
        () => true,
        () => false,
      ),
    POLL,
  )
  assert.equal(await machine.run(`echo hello | ${ottla} produce ${topic} >&2; ${ottla} consume ${topic}`), 'hello\n')
}
