/**
 * Follows docs/operate/manual-setup.md and hosts.md on three hosts in network namespaces, with TLS and ACLs, while two
 * clients produce and consume: `npm run interop -- hosts-guide`. It prints the longest pause of each step, and fails if
 * a record is lost or if a partition is not on all three hosts.
 *
 * - `two`: starts with two brokers on each host. A host loses power, all are restarted in turn, and each grows to three
 *   brokers.
 * - `release`: starts with the last release, and one broker on each host. All are upgraded in turn, and
 *   grow to two brokers. A host is replaced, and another goes back to one broker.
 * - `rollback`: starts with the last release. All hosts are upgraded in turn, rolled back, and upgraded again.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { systemClock, systemTimers } from '@ottla/base/time'
import { type Client, openClient } from '@ottla/client'
import { describeCluster, listTopics } from '@ottla/client/admin'
import { OTTLA, REPOSITORY, succeed } from '../../support/processes.ts'
import { checkoutOf, commandOf, releases } from '../../support/releases.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { SteadyLoad } from '../secured/steady-load.ts'
import { block, GuideHost, type Installation } from './guide-host.ts'
import { Hosts } from './hosts.ts'
import { STEADY_KINDS, SteadyClient } from './steady-client.ts'

const CURRENT: Installation = { command: OTTLA, unit: `${REPOSITORY}deploy/ottla.service` }
const BOOTSTRAP = 'kafka1:9093,kafka2:9093,kafka3:9093'
const PARTITIONS = [0, 1, 2, 3, 4, 5]
const OWN_MOUNTS = 'OTTLA_HAS_OWN_MOUNTS'
const POLL = { intervalMs: 500, timeoutMs: 120_000 }

class GuideCluster implements AsyncDisposable {
  readonly #stack = new AsyncDisposableStack()
  readonly #directory = this.#stack.use(new TempDirectory('guide'))
  readonly network = this.#stack.use(new Hosts(3))
  hosts: GuideHost[] = []
  client!: Client
  load!: SteadyLoad

  async start(installation: Installation, brokers: number): Promise<void> {
    const { all } = this.network
    const names = this.#directory.write('hosts', [
      '127.0.0.1 localhost',
      ...all.map(({ address }, i) => `${address} kafka${i + 1}`),
    ])
    await succeed('mount', ['--bind', names, '/etc/hosts'])
    this.#stack.defer(async () => void (await succeed('umount', ['--lazy', '/etc/hosts'])))
    await succeed('sh', ['-ec', block('manual-setup', 'openssl req')], { cwd: this.#directory.path })
    const certificates = this.#directory.path
    this.hosts = all.map((place, i) => this.#stack.use(new GuideHost(i + 1, { place, certificates, installation })))
    for (const host of this.hosts) host.startEtcd()
    this.#directory.write('admin.properties', [block('manual-setup', 'username="admin"')])
    await this.#untilEtcdIsHealthy()
    if (brokers > 1) for (const host of this.hosts) await host.run(settingOf(brokers))
    await Promise.all(this.hosts.map((host) => host.restart()))
    const ca = readFileSync(this.#directory.of('ca.pem'), 'utf8')
    const sasl = { mechanism: 'SCRAM-SHA-256', username: 'admin', password: 'secret-a' } as const
    this.client = this.#stack.use(await openClient({ bootstrap: BOOTSTRAP, ssl: { ca }, sasl }))
    await this.#startLoad(ca)
  }

  async #untilEtcdIsHealthy(): Promise<void> {
    const script = block('manual-setup', 'endpoint health').replaceAll('/etc/ottla', 'kafka1/etc/ottla')
    const isHealthy = () => this.operate(script).then(Boolean, () => false)
    await waitUntil('etcd', isHealthy, POLL)
  }

  async #startLoad(ca: string): Promise<void> {
    const clients: SteadyClient[] = []
    for (const kind of STEADY_KINDS.filter(({ readsAssigned }) => readsAssigned)) {
      const [topic, user] = [`of-${kind.name}`, kind.name]
      await this.operate(`ottla topic create ${topic} --partitions ${PARTITIONS.length}
        echo secret | ottla user set ${user}
        ottla acl add User:${user} --allow write --topic ${topic}
        ottla acl add User:${user} --allow read --topic ${topic} --group '*'
        ottla group reset-offsets readers --topic ${topic} --to earliest --execute`)
      const account = { ca, mechanism: 'SCRAM-SHA-256', username: user, password: 'secret' }
      const credentials = this.#directory.write(`${user}.json`, [JSON.stringify(account)])
      const place = { bootstrap: BOOTSTRAP, topic, partitions: PARTITIONS.length, credentials }
      clients.push(this.#stack.use(new SteadyClient(kind, place)))
    }
    this.load = new SteadyLoad(clients, { partitions: PARTITIONS, untilInSync: () => this.#untilInSync() })
    await this.load.flows()
  }

  /** Runs a script on the operator's machine, and returns its output. */
  async operate(script: string): Promise<string> {
    const env = { OTTLA_BOOTSTRAP: BOOTSTRAP, OTTLA_COMMAND_CONFIG: 'admin.properties' }
    const whole = `ottla() { ${OTTLA} "$@"; }\n${script}`
    const { output, errors } = await succeed('sh', ['-ec', whole], { cwd: this.#directory.path, env })
    return `${output}${errors}`
  }

  async #untilInSync(): Promise<void> {
    const isInSync = async () => (await this.partitions()).every(({ isr, replicas }) => isr.length === replicas.length)
    await waitUntil('full ISRs', isInSync, POLL)
  }

  async partitions() {
    return (await listTopics(this.client)).flatMap(({ partitions }) => partitions)
  }

  /** Runs the lines on each host in turn, as a rolling restart does. */
  async inTurn(script: string, before: (host: GuideHost) => void = () => {}): Promise<void> {
    for (const host of this.hosts) {
      before(host)
      await host.run(script)
      await host.run(
        block('hosts', 'until curl')
          .split('\n')
          .find((line) => line.startsWith('until'))!,
      )
    }
  }

  /** Performs a step under load. Afterwards exactly these brokers are registered, and each holds replicas. */
  async step(name: string, brokers: readonly number[], act: () => Promise<void>): Promise<void> {
    const startMs = systemClock.monotonicMs()
    const pauses = await this.load.during(act)
    const registered = (await describeCluster(this.client, { includeFenced: true })).brokers
    assert.deepEqual(
      registered.map(({ nodeId }) => nodeId),
      brokers,
    )
    const partitions = await this.partitions()
    assert.deepEqual(new Set(partitions.flatMap(({ replicas }) => replicas)), new Set(brokers))
    for (const { replicas } of partitions) assert.deepEqual(replicas.map((id) => id % 1000).toSorted(), [1, 2, 3])
    const shown = Object.entries(pauses).map(([client, ms]) => `${client} ${(ms / 1000).toFixed(1)} s`)
    const seconds = Math.round((systemClock.monotonicMs() - startMs) / 1000)
    console.log(`${name} (${seconds} s): longest pause ${shown.join(', ')}`)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stack.disposeAsync()
  }
}

function idsOf(brokers: number): number[] {
  return Array.from({ length: brokers }, (_, slot) => [1, 2, 3].map((id) => id + 1000 * slot)).flat()
}

/** These hosts were set up by hand, so their files are edited. */
function settingOf(brokers: number): string {
  return `sed -i -e '$a brokers.per.host=${brokers}' -e '/^brokers.per.host=/d' /etc/ottla/server.properties`
}

async function grow(cluster: GuideCluster, brokers: number): Promise<void> {
  await cluster.step(`each host grows to ${brokers} brokers`, idsOf(brokers), async () => {
    const balance = block('hosts', 'brokers.per.host=4').trim().split('\n').at(-1)
    await cluster.inTurn(`${settingOf(brokers)}\nsystemctl restart ottla`)
    await cluster.operate(balance!)
  })
  console.log(await cluster.operate('ottla cluster'))
}

async function installationOf(commit: string): Promise<Installation> {
  return { command: await commandOf(commit), unit: join(await checkoutOf(commit), 'deploy/ottla.service') }
}

/** Changes the version of each host in turn, with one broker on a host. */
async function install(cluster: GuideCluster, installation: Installation, { name }: { name: string }): Promise<void> {
  await cluster.step(name, idsOf(1), () =>
    cluster.inTurn('systemctl restart ottla', (host) => {
      host.installation = installation
    }),
  )
  const version = `${(await succeed(installation.command, ['--version'])).output}`.trim()
  for (const host of cluster.hosts) {
    const metrics = await host.run('curl -fs http://localhost:9644/metrics')
    assert.equal(/^ottla_build_info\{.*version="(.*?)"/m.exec(metrics)?.[1], version, host.name)
  }
}

async function losePower(cluster: GuideCluster): Promise<void> {
  const { controllerId } = await describeCluster(cluster.client)
  const index = (controllerId % 1000) - 1
  const host = cluster.hosts[index]!
  await cluster.step(`${host.name}, with the controller, loses power and reboots`, idsOf(2), async () => {
    const startMs = systemClock.monotonicMs()
    cluster.network.setLink(index, 'down')
    await host.kill()
    const survivor = cluster.hosts[(index + 1) % 3]!
    const isReplaced = async (): Promise<boolean> => {
      const leaders = (await survivor.run('curl -fs http://localhost:9644/metrics')).matchAll(UNDER_REPLICATED)
      return Array.from(leaders).some(([, count]) => count !== '0')
    }
    await waitUntil('a failover', isReplaced, POLL)
    console.log(`the first partitions failed over after ${Math.round(systemClock.monotonicMs() - startMs)} ms`)
    await cluster.operate(`ottla topic create late --partitions 6 --bootstrap ${survivor.name}:9093`)
    await systemTimers.sleep(OFF_MS)
    cluster.network.setLink(index, 'up')
    host.startEtcd()
    await host.restart()
  })
}

const UNDER_REPLICATED = /^ottla_under_replicated_partitions\{broker="\d+"\} (\d+)$/gm
/** How long a host stays off after the failover, so that the other hosts acknowledge records without it. */
const OFF_MS = 5_000

const SCENARIOS: { readonly [name: string]: (cluster: GuideCluster) => Promise<void> } = {
  async two(cluster) {
    await cluster.start(CURRENT, 2)
    await losePower(cluster)
    await cluster.step('all hosts restart in turn', idsOf(2), () => cluster.inTurn(block('hosts', 'until curl')))
    await grow(cluster, 3)
    console.log(await cluster.hosts[0]!.run(block('hosts', '/metrics').split('\n')[0]!.replace(/^\$ /, '')))
  },

  async release(cluster) {
    const { name, commit } = releases().at(-1)!
    await cluster.start(await installationOf(commit), 1)
    await install(cluster, CURRENT, { name: `all hosts are upgraded from ${name} in turn` })
    await grow(cluster, 2)
    await cluster.step('the brokers of kafka3 are replaced with empty ones', idsOf(2), async () => {
      const host = cluster.hosts[2]!
      await host.kill()
      host.eraseBrokers()
      host.startEtcd()
      await host.restart()
    })
    const remaining = idsOf(2).filter((id) => id !== 1001)
    await cluster.step('kafka1 goes back to one broker', remaining, async () => {
      const drain = block('hosts', 'brokers.per.host=1').trim().split('\n').at(-1)
      // Without the default delay of a minute before the moved replicas are deleted, the broker retires at once.
      const noDelay = 'echo log.segment.delete.delay.ms=0 >> /etc/ottla/server.properties'
      await cluster.hosts[0]!.run(`${noDelay}\n${settingOf(1)}\nsystemctl restart ottla`)
      await cluster.operate(drain!.replace(' 2001 3001', ''))
      const hasRetired = () => cluster.hosts[0]!.log.some((line) => line.includes('broker.retired'))
      await waitUntil('the retirement of broker 1001', hasRetired, POLL)
    })
  },

  async rollback(cluster) {
    const { name, commit } = releases().at(-1)!
    const released = await installationOf(commit)
    await cluster.start(released, 1)
    await install(cluster, CURRENT, { name: `all hosts are upgraded from ${name} in turn` })
    await cluster.operate('ottla topic create late --partitions 6')
    await install(cluster, released, { name: `all hosts are rolled back to ${name} in turn` })
    await install(cluster, CURRENT, { name: 'all hosts are upgraded again' })
    assert.match(await cluster.operate('ottla topic list'), /^late\b/m)
  },
}

async function runScenario(name: string): Promise<void> {
  assert.ok(name in SCENARIOS, `The scenarios are ${Object.keys(SCENARIOS).join(', ')}`)
  await using cluster = new GuideCluster()
  try {
    await SCENARIOS[name]!(cluster)
    console.log(
      `${name}: all ${await cluster.load.finish(cluster.client)} acknowledged records were stored and read once`,
    )
  } catch (error) {
    for (const { name, log } of cluster.hosts)
      console.error(
        `${name}:\n${log
          .filter((line) => !line.includes('"level":"info"'))
          .slice(-15)
          .join('\n')}`,
      )
    throw error
  }
}

// The hosts' names must resolve here too. So the program runs again with its own mounts, in which it
// replaces /etc/hosts.
if (process.env[OWN_MOUNTS] === undefined) {
  const again = ['--mount', 'env', `${OWN_MOUNTS}=1`, process.execPath, ...process.execArgv, ...process.argv.slice(1)]
  process.exitCode = spawnSync('unshare', again, { stdio: 'inherit' }).status ?? 1
} else {
  const names = process.argv.slice(2)
  for (const name of names.length > 0 ? names : Object.keys(SCENARIOS)) await runScenario(name)
}
