/**
 * Machines for the tests of `ottla setup`, in memory and in fake time: their files, systemd, and as much of etcd and
 * the broker as the command sees. `npm run interop -- manual-systemd setup` runs the command on the real ones.
 */
import assert from 'node:assert/strict'
import { posix } from 'node:path'
import { getOrInsert } from '@ottla/base'
import type { HttpReply, OutgoingRequest } from '@ottla/base/http'
import { systemClock } from '@ottla/base/time'
import { handshakeInMemory } from '@ottla/base/tls/memory-handshake'
import { isIssuedBy } from '../certificates.ts'
import { type HostFile, parseHostFile } from '../host-file.ts'
import type { HostReport } from '../host-status.ts'
import { planInstallation } from '../install-plan.ts'
import { install } from '../installation.ts'
import type { AskBroker, Machine, Permissions, SaslUser, Target } from '../machine.ts'
import type { ClusterOptions } from '../new-cluster.ts'
import { OperatorDirectory } from '../operator-directory.ts'
import { BROKER_SETTINGS, settingsIn } from '../system-files.ts'

interface Member {
  readonly id: bigint
  name: string
  readonly host: string
  hasServed: boolean
}

export const WAL = '/var/lib/etcd/ottla/member/wal/0.wal'
export const CLUSTER_ID = '/var/lib/ottla-identity/cluster.id'
export const NAMES = ['kafka1', 'kafka2', 'kafka3']
const OVERRIDE = '/etc/systemd/system/ottla.service.d/override.conf'
/** OpenSSL uses the real clock, so a site starts in the past, and its time may pass up to the present. */
const START_MS = systemClock.wallMs() - 100 * 86_400_000
const BOOT_MS = START_MS - 600_000
const COUNT_OF_ALL_KEYS = { key: 'AA==', range_end: 'AA==', count_only: true }
/** Such ids lose digits in a double. */
const FIRST_ID = 2n ** 63n + 1n

/** These take most of a test's time, and depend only on their keys. */
const handshakes = new Map<string, Promise<void>>()
const verdicts = new Map<string, boolean>()
const directories = new Map<string, ReadonlyMap<string, string>>()

export interface Installation extends Partial<Omit<Target, 'file'>> {
  /** A path on the operator's machine. */
  readonly file?: string
}

/** Returns a site whose operator has created `/prod`, and has installed these hosts. */
export async function siteWith(
  installed: readonly string[],
  { files = {}, ...options }: ClusterOptions & { readonly files?: Readonly<Record<string, string>> } = {},
): Promise<FakeSite> {
  const site = new FakeSite()
  const key = JSON.stringify([files, options])
  site.operator.files = new Map(directories.get(key) ?? Object.entries(files))
  if (!directories.has(key)) await site.prod.create(NAMES.join(), options)
  // tidy-ignore state: Each test gets a copy, and creating the files takes most of its time.
  directories.set(key, new Map(site.operator.files))
  for (const name of installed) await site.install(name)
  site.output = ''
  return site
}

export class FakeSite {
  readonly hosts = new Map<string, FakeHost>()
  readonly operator = new FakeHost(this, 'operator')
  readonly prod = new OperatorDirectory(this.operator, '/prod')
  members: Member[] = []
  nowMs = START_MS
  /** What the installations have printed, to either stream. */
  output = ''
  /** The number of changes after which the running command is killed. */
  changesLeft = Number.POSITIVE_INFINITY
  /** The number of etcd's next answers to a change of its members that get lost. */
  lostAnswers = 0
  /** Records the members that have started without the data with which they had served. */
  readonly amnesiacs: string[] = []
  /** Ids that the other members still see, although no host of that name runs them. */
  readonly aliveElsewhere = new Set<bigint>()
  /** The passwords of the cluster's users. The first broker that joins adds those of its file. */
  readonly users = new Map<string, string>()
  /** The host of each broker that has ever joined. */
  readonly brokers = new Map<number, string>()
  /** The ports that a firewall closes between the hosts. */
  readonly closedPorts = new Set<number>()
  #nextId = FIRST_ID + 100n

  constructor(names = NAMES) {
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

  fileOf(name: string, path = `/prod/${name}.host`): HostFile {
    return parseHostFile(this.operator.read(path)!, path)
  }

  targetOf(name: string, { file, ...more }: Installation = {}): Target {
    const warn = (text: string): void => {
      this.output += text
    }
    return {
      machine: this.host(name),
      file: this.fileOf(name, file),
      job: 'install',
      root: '/',
      signal: new AbortController().signal,
      print: async (text) => warn(await text),
      warn,
      isForced: false,
      askBroker: this.host(name).askBroker,
      ...more,
    }
  }

  async install(name: string, how: Installation = {}): Promise<HostReport | null> {
    const target = this.targetOf(name, how)
    return await install(target, await planInstallation(target), async () => {})
  }

  /** Asserts that kafka2 is not installed, and stays as it is. */
  async refuses(told: RegExp, how: Installation = {}): Promise<void> {
    const before = this.host('kafka2').state
    await assert.rejects(this.install('kafka2', how), ({ message }: Error) => assert.match(message, told) ?? true)
    assert.deepEqual(this.host('kafka2').state, before)
  }

  assertWhole(): void {
    assert.deepEqual(this.members.map(({ name }) => name).toSorted(), NAMES)
    assert.equal(this.running.length, 3)
    assert.deepEqual(this.amnesiacs, [])
    for (const [name, { services }] of this.hosts) {
      assert.ok(services.ottla.isRunning && services.ottla.isEnabled)
      assert.equal(services.etcd.isEnabled, NAMES.includes(name))
    }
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
    const known = this.members.map((member) => member.host)
    assert.deepEqual(names.toSorted(), known.toSorted(), 'etcd starts only with the list of all members')
    assert.match(settings, /^ETCD_INITIAL_CLUSTER_STATE=(new|existing)$/m)
    const id = settings.includes('STATE=existing')
      ? this.members.find((member) => member.host === host)!.id
      : FIRST_ID + BigInt(names.indexOf(host))
    if (this.members.find((member) => member.id === id)?.hasServed !== false) this.amnesiacs.push(host)
    return id
  }

  publish(): void {
    for (const member of this.hasQuorum ? this.running : [])
      Object.assign(member, { name: member.host, hasServed: true })
    for (const [name, host] of this.hasQuorum || this.members.length === 0 ? this.hosts : []) {
      if (!host.services.ottla.isRunning) continue
      host.files.set(CLUSTER_ID, 'ours\n')
      for (const id of host.brokerIds) this.brokers.set(id, name)
      const users = this.users.size > 0 ? '' : host.read('/etc/ottla/users.scram')!
      for (const [, user, password] of users.matchAll(/name="?(.*?)"?,password="?(.*?)"?\]/g))
        this.users.set(user!, password!)
    }
  }

  answerOfBroker(
    address: string,
    { from, login, withSettings }: { from: string; login: SaslUser; withSettings?: boolean },
  ): Awaited<ReturnType<AskBroker>> {
    const [name, port] = address.replace('127.0.0.1', from).split(':') as [string, string]
    const peer = this.hosts.get(name)
    if (!peer?.brokerIds.length || (name !== from && this.closedPorts.has(Number(port))))
      return { type: 'unreachable', reason: 'connection refused' }
    if (this.users.get(login.username) !== login.password) return { type: 'rejected', reason: 'invalid credentials' }
    assert.ok(!withSettings || login.username === 'admin', 'Only admin may read the settings')
    const brokers = Array.from(this.brokers, ([nodeId, host]) => ({
      nodeId,
      host,
      port: 9093 + 10 * Math.floor(nodeId / 1000),
      ...(!this.hosts.get(host)?.brokerIds.includes(nodeId) && { isFenced: true as const }),
    }))
    return {
      type: 'answered',
      clusterId: 'ours',
      brokers,
      settings: withSettings ? new Map(peer.settings).set('broker.id', peer.settings.get('node.id')!) : new Map(),
      overrides: [],
    }
  }

  /** Restarts the brokers, which then read their settings. */
  async restart(names: readonly string[] = NAMES): Promise<void> {
    for (const name of names)
      for (const action of ['stop', 'start']) await this.host(name).run('systemctl', [action, 'ottla'])
  }

  answerOfEtcd({ url, body }: OutgoingRequest): string {
    switch (url.port + url.pathname) {
      case '2380/version':
        return '{}'
      case '2379/health':
        return `{"health":"${this.hasQuorum}"}`
      case '2380/members':
        return `[${this.members.map(memberText)}]`
      case '2379/metrics':
        return [...this.running.map(({ id }) => id), ...this.aliveElsewhere]
          .map((id) => `etcd_network_active_peers{Local="1",Remote="${id.toString(16)}"} 1\n`)
          .join('')
    }
    this.change()
    assert.ok(this.hasQuorum)
    const { ID, peerURLs } = JSON.parse(body!)
    assert.equal(url.port + url.pathname, `2379/v3/cluster/member/${ID === undefined ? 'add' : 'remove'}`)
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
  cores = 2
  /** The settings with which the broker has started. */
  settings = new Map<string, string>()
  /** The CAs with which etcd has started. */
  etcdCa = ''
  /** The address from which the machine connects, if that is not its first. */
  source: string | null = null
  files = new Map([['/proc/self/mounts', '/dev/vdb /var/lib/ottla xfs rw 0 0\n']])
  readonly permissions = new Map<string, Permissions>()
  readonly services = {
    ottla: { isInstalled: true, isEnabled: false, isRunning: false },
    etcd: { isInstalled: true, isEnabled: false, isRunning: false },
  }
  /** Overrides of name resolution. */
  readonly names = new Map<string, string[]>()
  clockErrorMs = 0
  free = 2 ** 40
  /** The time at which the broker has copied its replicas. */
  inSyncAtMs = 0
  copiedBytesPerMs = 0
  canStartBroker = true
  passwd = 'ottla:x:101:102::/:\netcd:x:103:104::/:'
  /** The answer of timedatectl. */
  ntp = 'yes'
  /** Replaces the reply to a request of this machine, unless it returns undefined. */
  intercept: (request: OutgoingRequest) => HttpReply | undefined = () => undefined
  readonly clock = {
    wallMs: () => this.#site.nowMs + this.clockErrorMs,
    monotonicMs: () => this.#site.nowMs - BOOT_MS,
  }
  readonly handshake: Machine['handshake'] = (...args) =>
    getOrInsert(handshakes, JSON.stringify(args), () => handshakeInMemory(...args))
  readonly timers = {
    sleep: async (ms: number, options?: { readonly signal?: AbortSignal | undefined }) => {
      options?.signal?.throwIfAborted()
      this.#site.nowMs += ms
    },
  }
  readonly #site: FakeSite
  readonly #name: string
  /** The broker's unit as systemd has loaded it. */
  #loaded: string | null = null
  readonly #starts = { ottla: 0, etcd: 0 }

  constructor(site: FakeSite, name: string) {
    this.#site = site
    this.#name = name
  }

  /** Everything that a refused command must leave as it is. */
  get state(): unknown {
    return structuredClone([this.files, this.permissions, this.services, this.#site.members])
  }

  /** The brokers that run here, and have joined. */
  get brokerIds(): number[] {
    if (!this.services.ottla.isRunning || this.read(CLUSTER_ID) === null) return []
    const length = Number(this.settings.get('brokers.per.host') ?? 1)
    return Array.from({ length }, (_, slot) => Number(this.settings.get('node.id')) + 1000 * slot)
  }

  get memberId(): bigint | null {
    const wal = this.read(WAL)
    return this.services.etcd.isRunning && wal !== null ? BigInt(wal) : null
  }

  /** Whether another running member of etcd and this one trust each other. */
  get #isAccepted(): boolean {
    const accepts = (one: FakeHost, other: FakeHost) => trusts(one.etcdCa, other.read('/etc/etcd/broker.pem')!)
    const others = this.#site.hosts.values().filter((host) => host !== this && host.memberId !== null)
    return others.some((other) => accepts(this, other) && accepts(other, this))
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
    const directory = posix.dirname(normal(path))
    assert.ok(this.permissions.has(directory) || this.list(directory).length > 0, `${directory} exists`)
    this.files.set(normal(path), text)
    this.permissions.set(normal(path), permissions)
  }

  makeDirectory(path: string, permissions: Permissions): void {
    if (this.list(path).length === 0) this.permissions.set(normal(path), permissions)
  }

  rename(from: string, to: string): void {
    this.#site.change()
    this.files = new Map(
      [...this.files].map(([path, text]) => [
        `${path}/`.replace(`${normal(from)}/`, `${normal(to)}/`).slice(0, -1),
        text,
      ]),
    )
  }

  freeBytes(path: string): number {
    const isMounted = /\/var\/lib\/ottla\/? /.test(this.read('/proc/self/mounts') ?? '')
    assert.equal(
      path,
      isMounted || this.read(CLUSTER_ID) !== null ? '/var/lib/ottla' : '/var/lib',
      'An existing path on the disk of the data',
    )
    return this.free - this.copiedBytesPerMs * this.clock.monotonicMs()
  }

  async run(program: string, args: readonly string[]) {
    const line = [program, ...args].join(' ')
    if (line === 'getent passwd ottla etcd') return { isOk: true, output: this.passwd }
    if (line === 'timedatectl show --property=NTPSynchronized --value') return { isOk: true, output: this.ntp }
    if (
      !/^systemctl (daemon-reload|(show --property=(LoadState,ActiveState|InvocationID)|enable|stop|(re)?start( --no-block)?) (ottla|etcd))$/.test(
        line,
      )
    )
      return { isOk: false, output: 'Unknown command' }
    const [action, name] = [args[0], args.at(-1) as 'ottla' | 'etcd']
    const service = this.services[name]
    if (line.includes('InvocationID')) return { isOk: true, output: `InvocationID=${this.#starts[name]}` }
    if (action === 'show') {
      const lines = [
        `LoadState=${service.isInstalled ? 'loaded' : 'not-found'}`,
        `ActiveState=${service.isRunning ? 'active' : 'inactive'}`,
      ]
      return { isOk: true, output: lines.join('\n') }
    }
    this.#site.change()
    if (action === 'daemon-reload') this.#loaded = this.read(OVERRIDE)
    if (line === 'systemctl start etcd' && !this.#site.hasQuorum) return { isOk: false, output: 'Timed out' }
    if (action === 'enable') service.isEnabled = true
    if (action === 'stop') service.isRunning = false
    if (action === 'restart' || (action === 'start' && !service.isRunning)) {
      service.isRunning = name === 'etcd' || (this.canStartBroker && this.#loaded !== null)
      this.#starts[name]++
      if (name === 'ottla') this.settings = settingsIn(this.read(BROKER_SETTINGS)!)
      if (name === 'etcd') this.etcdCa = this.read('/etc/etcd/ca.pem') ?? ''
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

  askBroker: AskBroker = async (address, how) => this.#site.answerOfBroker(address, { ...how, from: this.#name })

  async sourceAddress(): Promise<string> {
    return this.source ?? this.addresses()[0]!
  }

  http = async (request: OutgoingRequest): Promise<HttpReply> => {
    const intercepted = this.intercept(request)
    if (intercepted !== undefined) return intercepted
    const { hostname, port, pathname } = request.url
    const site = this.#site
    const peer = hostname === '127.0.0.1' ? this : site.hosts.get(hostname)
    const isEtcd = port.startsWith('23')
    if (peer?.services[isEtcd ? 'etcd' : 'ottla'].isRunning !== true) throw new Error('connection refused')
    if (peer !== this && site.closedPorts.has(Number(port))) throw new Error('connection refused')
    if (port === '9093' && peer.read(CLUSTER_ID) === null) throw new Error('connection refused')
    if (isEtcd && peer.memberId === null) {
      // The etcd of Debian's package serves only its own machine, without TLS.
      if (request.tls !== undefined) throw new Error('connection refused')
      assert.deepEqual([pathname, JSON.parse(request.body!)], ['/v3/kv/range', COUNT_OF_ALL_KEYS])
      return { status: 200, body: this.list('/var/lib/etcd/default').includes('key') ? '{"count":"1"}' : '{}' }
    }
    const served = peer.read(isEtcd ? '/etc/etcd/broker.pem' : '/etc/ottla/broker.pem')!
    if (request.tls !== undefined && !trusts(request.tls.trusted!, served))
      throw Object.assign(new Error('untrusted'), { code: 'SELF_SIGNED_CERT_IN_CHAIN' })
    if (isEtcd && !trusts(peer.etcdCa, request.tls!.identity!.chain)) throw new Error('bad certificate')
    if (isEtcd && pathname === '/health' && !peer.#isAccepted) return { status: 200, body: '{"health":"false"}' }
    request.onHeaders?.({ date: new Date(site.nowMs + peer.clockErrorMs).toUTCString() })
    if (isEtcd) return { status: 200, body: site.answerOfEtcd(request) }
    if (!['9093/live', '9644/ready', '9644/in-sync'].includes(port + pathname)) return { status: 404, body: '' }
    if (site.members.length > 0 && !site.hasQuorum) return { status: 503, body: 'not ready' }
    if (pathname === '/in-sync' && site.nowMs < peer.inSyncAtMs) return { status: 503, body: 'replicas out of sync: 6' }
    return { status: 200, body: 'ok' }
  }
}

export function trusts(cas: string, identity: string): boolean {
  return getOrInsert(verdicts, cas + identity, () => isIssuedBy(identity, cas))
}

/** On Windows, the command's paths have a drive and backslashes. */
function normal(path: string): string {
  return posix.resolve('/', path.replace(/^\w:/, '').replaceAll('\\', '/'))
}
