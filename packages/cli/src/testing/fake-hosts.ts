/**
 * Machines for the tests of `ottla setup`, in memory and in fake time: their files, systemd, and as much of etcd and
 * the broker as the command sees. `npm run interop -- manual-systemd setup` runs the command on the real ones.
 */
import assert from 'node:assert/strict'
import { posix } from 'node:path'
import { MemoryDisk } from '@ottla/base/disk'
import type { HttpReply, OutgoingRequest } from '@ottla/base/http'
import { systemClock } from '@ottla/base/time'
import type { Machine, Permissions } from '@ottla/setup/machine.ts'
import type { CommandContext } from '../context.ts'
import { runCommand } from '../run.ts'
import { fakeStreams } from './cli-fixture.ts'

interface Member {
  readonly id: bigint
  name: string
  readonly host: string
  hasServed: boolean
}

export const WAL = '/var/lib/etcd/ottla/member/wal/0.wal'
const CLUSTER_ID = '/var/lib/ottla-identity/cluster.id'
/** Such ids lose digits in a double. */
const FIRST_ID = 2n ** 63n + 1n

export class FakeSite {
  readonly hosts = new Map<string, FakeHost>()
  readonly operator = new FakeHost(this, 'operator')
  members: Member[] = []
  nowMs = systemClock.wallMs()
  /** The number of changes after which the running command is killed. */
  changesLeft = Number.POSITIVE_INFINITY
  /** The number of etcd's next answers to a change of its members that get lost. */
  lostAnswers = 0
  /** Records the members that have started without the data with which they had served. */
  readonly amnesiacs: string[] = []
  /** Ids that the other members still see, although no host of that name runs them. */
  readonly aliveElsewhere = new Set<bigint>()
  #nextId = FIRST_ID + 100n

  constructor(names = ['kafka1', 'kafka2', 'kafka3']) {
    for (const name of names) this.boot(name)
  }

  /** Replaces any machine of this name with an empty one. */
  boot(name: string): FakeHost {
    this.hosts.set(name, new FakeHost(this, name))
    return this.host(name)
  }

  host(name: string): FakeHost {
    return this.hosts.get(name)!
  }

  /** Runs `ottla setup install` on a host, with a file of the operator's machine. */
  install(name: string, { file = `/prod/${name}.host`, options = '' } = {}) {
    return this.host(name).ottla(`setup install - ${options}`, this.operator.read(file) ?? '')
  }

  /** A killed command fails at this change, and at every later one. */
  change(): void {
    if (--this.changesLeft < 0) throw new Error('Killed')
  }

  get running(): Member[] {
    return this.members.filter(({ id, host }) => this.hosts.get(host)?.memberId === id)
  }

  get hasQuorum(): boolean {
    return 2 * this.running.length > this.members.length
  }

  /** Returns the id under which a member without data starts. */
  join(host: string, settings: string): bigint {
    const names = Array.from(settings.matchAll(/[=,]([\w.]+)=https/g), ([, name]) => name!)
    if (this.members.length === 0)
      this.members = names.map((name, i) => ({ id: FIRST_ID + BigInt(i), name, host: name, hasServed: false }))
    const id = settings.includes('STATE=existing')
      ? this.members.find((member) => member.host === host)!.id
      : FIRST_ID + BigInt(names.indexOf(host))
    if (this.members.find((member) => member.id === id)?.hasServed !== false) this.amnesiacs.push(host)
    return id
  }

  publish(): void {
    for (const member of this.hasQuorum ? this.running : [])
      Object.assign(member, { name: member.host, hasServed: true })
    for (const { services, files } of this.hasQuorum || this.members.length === 0 ? this.hosts.values() : [])
      if (services.ottla.isRunning) files.set(CLUSTER_ID, 'ours\n')
  }

  answerOfEtcd({ url, body }: OutgoingRequest): string {
    switch (url.pathname) {
      case '/version':
        return '{}'
      case '/health':
        return `{"health":"${this.hasQuorum}"}`
      case '/members':
        return `[${this.members.map(memberText)}]`
      case '/metrics':
        return [...this.running.map(({ id }) => id), ...this.aliveElsewhere]
          .map((id) => `etcd_network_active_peers{Local="1",Remote="${id.toString(16)}"} 1\n`)
          .join('')
    }
    this.change()
    assert.ok(this.hasQuorum)
    const { ID, peerURLs } = JSON.parse(body!)
    if (ID !== undefined) this.members = this.members.filter(({ id }) => id !== BigInt(ID))
    else this.members.push({ id: this.#nextId++, name: '', host: new URL(peerURLs[0]).hostname, hasServed: false })
    if (this.lostAnswers-- > 0) throw new Error('timed out')
    return '{}'
  }
}

function memberText({ id, name, host, hasServed }: Member): string {
  const clients = hasServed ? `,"clientURLs":["https://${host}:2379"]` : ''
  return `{"id":${id},"name":"${name}","peerURLs":["https://${host}:2380"]${clients}}`
}

export class FakeHost implements Machine {
  isRoot = true
  files = new Map([['/proc/self/mounts', '/dev/vdb /var/lib/ottla xfs rw 0 0\n']])
  readonly permissions = new Map<string, Permissions>()
  readonly services = {
    ottla: { isInstalled: true, isEnabled: false, isRunning: false },
    etcd: { isInstalled: true, isEnabled: true, isRunning: false },
  }
  /** Overrides of name resolution. */
  readonly names = new Map<string, string[]>()
  clockErrorMs = 0
  free = 2 ** 40
  /** The time at which the broker has copied its replicas. */
  inSyncAtMs = 0
  canStartBroker = true
  readonly timers = {
    sleep: async (ms: number) => {
      this.#site.nowMs += ms
    },
  }
  readonly #site: FakeSite
  readonly #name: string

  constructor(site: FakeSite, name: string) {
    this.#site = site
    this.#name = name
  }

  /** Everything that a refused command must leave as it is. */
  get state(): unknown {
    return structuredClone([this.files, this.permissions, this.services, this.#site.members])
  }

  get memberId(): bigint | null {
    const wal = this.read(WAL)
    return this.services.etcd.isRunning && wal !== null ? BigInt(wal) : null
  }

  /** Runs a command line. `text` has both output streams. */
  async ottla(line: string, input = ''): Promise<{ code: number; text: string }> {
    let text = ''
    const write = (more: string | Uint8Array): null => {
      text += more
      return null
    }
    const site = this.#site
    const context: CommandContext = {
      streams: fakeStreams({
        write,
        writeError: write,
        input: async function* () {
          yield Buffer.from(input)
        },
      }),
      clock: { wallMs: () => site.nowMs + this.clockErrorMs, monotonicMs: () => site.nowMs },
      disk: new MemoryDisk(),
      signal: new AbortController().signal,
      openClient: () => Promise.reject(new Error('No broker answers')),
      openMachine: async () => this,
    }
    const code = await runCommand(line.trim().split(' '), context)
    return { code, text }
  }

  read(path: string): string | null {
    return this.files.get(normal(path)) ?? null
  }

  list(path: string): string[] {
    const prefix = `${normal(path)}/`
    const below = [...this.files.keys()].filter((one) => one.startsWith(prefix))
    return [...new Set(below.map((one) => one.slice(prefix.length).split('/')[0]!))]
  }

  write(path: string, text: string, permissions: Permissions): void {
    this.#site.change()
    this.files.set(normal(path), text)
    this.permissions.set(normal(path), permissions)
  }

  makeDirectory(path: string, permissions: Permissions): void {
    if (this.list(path).length === 0) this.permissions.set(normal(path), permissions)
  }

  rename(from: string, to: string): void {
    this.#site.change()
    this.files = new Map(
      [...this.files].map(([path, text]) => [path.replace(`${normal(from)}/`, `${normal(to)}/`), text]),
    )
  }

  freeBytes(): number {
    return this.free
  }

  async run(program: string, args: readonly string[]) {
    if (program === 'getent') return { isOk: true, output: 'ottla:x:101:102::/:\netcd:x:103:104::/:' }
    if (program !== 'systemctl') return { isOk: false, output: 'not found' }
    const [action, name] = [args[0], args.at(-1) as 'ottla' | 'etcd']
    const service = this.services[name]
    if (action === 'show') {
      const lines = [
        `LoadState=${service.isInstalled ? 'loaded' : 'not-found'}`,
        `ActiveState=${service.isRunning ? 'active' : 'inactive'}`,
      ]
      return { isOk: true, output: lines.join('\n') }
    }
    this.#site.change()
    if (action === 'enable') service.isEnabled = true
    if (action === 'stop') service.isRunning = false
    if (action === 'start' && !service.isRunning) {
      service.isRunning = name === 'etcd' || this.canStartBroker
      if (name === 'etcd' && this.read(WAL) === null)
        this.files.set(WAL, `${this.#site.join(this.#name, this.read('/etc/default/etcd')!)}`)
      this.#site.publish()
    }
    return { isOk: true, output: '' }
  }

  async resolve(name: string): Promise<string[]> {
    return this.names.get(name) ?? this.#site.hosts.get(name)?.addresses() ?? []
  }

  addresses(): string[] {
    return [`192.0.2.${this.#name.at(-1)}`]
  }

  http = async (request: OutgoingRequest): Promise<HttpReply> => {
    const { hostname, port, pathname } = request.url
    const site = this.#site
    const peer = hostname === '127.0.0.1' ? this : site.hosts.get(hostname)
    const isEtcd = port.startsWith('23')
    if (peer?.services[isEtcd ? 'etcd' : 'ottla'].isRunning !== true) throw new Error('connection refused')
    if (port === '9093' && peer.read(CLUSTER_ID) === null) throw new Error('connection refused')
    if (isEtcd && peer.memberId === null) {
      // The etcd of Debian's package serves only its own machine, without TLS.
      if (request.tls !== undefined) throw new Error('connection refused')
      return { status: 200, body: this.list('/var/lib/etcd/default').includes('key') ? '{"count":"1"}' : '{}' }
    }
    if (
      request.tls !== undefined &&
      request.tls.trusted !== peer.read(isEtcd ? '/etc/etcd/ca.pem' : '/etc/ottla/ca.pem')
    )
      throw Object.assign(new Error('untrusted'), { code: 'SELF_SIGNED_CERT_IN_CHAIN' })
    request.onHeaders?.({ date: new Date(site.nowMs + peer.clockErrorMs).toUTCString() })
    if (isEtcd) return { status: 200, body: site.answerOfEtcd(request) }
    if (site.members.length > 0 && !site.hasQuorum) return { status: 503, body: 'not ready' }
    if (pathname === '/in-sync' && site.nowMs < peer.inSyncAtMs) return { status: 503, body: 'replicas out of sync: 6' }
    return { status: 200, body: 'ok' }
  }
}

/** On Windows, the command's paths have a drive and backslashes. */
function normal(path: string): string {
  return posix.resolve('/', path.replace(/^\w:/, '').replaceAll('\\', '/'))
}
