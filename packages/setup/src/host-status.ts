/** Waits for the services of a host that `ottla setup install` has written to, and reports their state. */
import { DAY_MS } from '@ottla/base/time'
import { HOST_ID_STEP } from '@ottla/config'
import { tlsOf } from './certificates.ts'
import { brokerTls, unreachableText } from './cluster-checks.ts'
import { EtcdMembers, RESPONSE_MS_MAX } from './etcd-members.ts'
import { DATA, othersOf } from './host-checks.ts'
import { PORTS } from './host-file.ts'
import { pendingRestarts } from './host-record.ts'
import type { Target } from './machine.ts'
import { type ServiceName, serviceOf } from './services.ts'
import { BROKER_JAAS, BROKER_SETTINGS, isEtcdMember, peerUrlOf, saslUserIn, settingsIn } from './system-files.ts'

export interface HostReport {
  readonly states: readonly (readonly [service: string, state: string])[]
  /** Set if a service does not run, or has not become ready. */
  readonly error: Error | null
  /** The operator's next steps. */
  readonly advice: readonly string[]
}

/** The hosts that must be installed before this one can be ready. */
interface Pending {
  readonly hosts: readonly string[]
  readonly reason: 'quorum' | 'renewal'
}

const START_MS_MAX = 120_000
/** It is longer than the session of a broker that has just died. */
const REACH_MS_MAX = 30_000
/** The brokers of a new cluster all wait for etcd's quorum, and join within this time. */
const FIRST_PEER_MS_MAX = 10_000
/** The copying of replicas may take this long, if it writes at least COPIED_BYTES_MIN in every START_MS_MAX. */
const COPY_MS_MAX = DAY_MS
const COPIED_BYTES_MIN = 2 ** 24
const COPYING = /^(?:(?:broker \d+: )?replicas out of sync: [^;]*(?:; |$))+$/
const POLL_MS = 500
const PROGRESS_MS = 10_000
const LARGE_HOST_CORES = 4
const IF_REPLACING =
  'If this machine replaces a dead one, first run "systemctl stop etcd ottla". Then open the ports, and install it with --replace.'

export class HostStatus {
  readonly #target: Target
  readonly #etcd: EtcdMembers
  /** The brokers of other hosts that have accepted this host's credentials. */
  readonly #reached = new Set<number>()
  /** The registered brokers of this host. */
  #ownIds: readonly number[]

  constructor(target: Target) {
    this.#target = target
    this.#etcd = new EtcdMembers(target.machine, target.file)
    this.#ownIds = [target.file.host.nodeId]
  }

  /**
   * Waits until all brokers of the host are in sync, and reach the others. It does not wait for what only the
   * installation of another host can bring: the first quorum of etcd, or the renewal of an expired certificate.
   */
  async settled({ isStarting }: { readonly isStarting: boolean }): Promise<HostReport> {
    const { file, job, machine } = this.#target
    let awaited: Pending = { hosts: [], reason: 'quorum' }
    let error: Error | null = null
    try {
      if (job === 'replace' && isEtcdMember(file)) await this.#until('etcd', () => this.#unhealthyMembers())
      else if (isEtcdMember(file)) await this.#until('etcd', () => this.#silenceOfMember())
      awaited = isStarting
        ? { hosts: await this.#awaitedHosts(), reason: 'quorum' }
        : { hosts: await this.#expiredHosts(), reason: 'renewal' }
      if (awaited.hosts.length === 0) await this.#untilInSync({ isStarting })
      else if (!(await serviceOf(machine, 'ottla')).isRunning) throw stoppedError('ottla')
    } catch (failure) {
      if (!(failure instanceof NotReady)) throw failure
      error = failure
    }
    const advice = [
      ...this.#nextHosts(awaited),
      ...(await this.#restartAdvice()),
      ...(isStarting && !error ? this.#coreAdvice() : []),
    ]
    return { states: await this.#states({ awaited, error }), error, advice }
  }

  async #untilInSync({ isStarting }: { readonly isStarting: boolean }): Promise<void> {
    const { machine, file } = this.#target
    await this.#until('ottla', () => this.#readiness())
    const startMs = machine.clock.monotonicMs()
    const expectsPeer = () =>
      isStarting && file.cluster.postgres === null && machine.clock.monotonicMs() - startMs < FIRST_PEER_MS_MAX
    const peerProblem = async () =>
      (await this.#brokersProblem()) ??
      (this.#reached.size === 0 && expectsPeer() ? 'no other broker has joined' : null)
    await this.#until('ottla', peerProblem, REACH_MS_MAX)
    await this.#until('ottla', () => this.#problemAt('/in-sync'))
  }

  async #states({ awaited, error }: { awaited: Pending; error: Error | null }): Promise<HostReport['states']> {
    const { machine, file } = this.#target
    const isWaiting = awaited.hosts.length > 0
    const waiting = awaited.reason === 'quorum' ? 'waiting for etcd' : 'waiting for the other certificates'
    const running = error !== null ? 'not ready' : isWaiting ? waiting : 'ready and in sync'
    const state = (await serviceOf(machine, 'ottla')).isRunning ? running : 'stopped'
    const brokers = `broker${this.#ownIds.length > 1 ? 's' : ''} ${this.#ownIds.join(', ')}`
    const broker = [brokers, `${state}, at ${file.host.name}:${PORTS.clients}`] as const
    if (file.cluster.postgres !== null) return [broker]
    return [['etcd', isWaiting && awaited.reason === 'quorum' ? 'no quorum yet' : await this.#etcdState()], broker]
  }

  #nextHosts({ hosts, reason }: Pending): string[] {
    if (hosts.length === 0) return []
    const names = hosts.join(' and ')
    if (reason === 'renewal') return [`The certificates of ${names} have expired. Install their renewed files next.`]
    const next = `Install ${names} next. If you have, open ports ${PORTS.etcdClients} and ${PORTS.etcdPeers} between the hosts.`
    return isEtcdMember(this.#target.file) ? [next, IF_REPLACING] : [next]
  }

  async #restartAdvice(): Promise<string[]> {
    const services = await pendingRestarts(this.#target.machine)
    if (services.length === 0) return []
    const units = [...new Set([...services, 'ottla'])].join(' ')
    return [
      'The changes need a rolling restart. When all hosts have their files, run on your own machine:',
      `  ottla cluster restart --execute --command 'ssh "$HOST" sudo systemctl restart ${units}'`,
    ]
  }

  #coreAdvice(): string[] {
    const { cores } = this.#target.machine
    if (cores < LARGE_HOST_CORES || this.#settings().has('brokers.per.host')) return []
    return [
      `This host has ${cores} cores, and a broker uses about one. To use more, set brokers.per.host: docs/operate/hosts.md`,
    ]
  }

  #settings(): Map<string, string> {
    return settingsIn(this.#target.machine.read(BROKER_SETTINGS) ?? '')
  }

  /** Returns the first broker of this host that does not run, or of another host that this one cannot use. */
  async #brokersProblem(): Promise<string | null> {
    const { askBroker, file } = this.#target
    const credentials = saslUserIn(this.#settings().get(BROKER_JAAS))
    if (credentials === null) return null
    const how = { login: credentials, tls: brokerTls(this.#target) }
    // Behind NAT, a host may not reach itself by its name.
    const local = await askBroker(`127.0.0.1:${PORTS.clients}`, { ...how, tls: { ...how.tls, checksHostName: false } })
    const own = local.type === 'unreachable' ? await askBroker(`${file.host.name}:${PORTS.clients}`, how) : local
    if (own.type !== 'answered') return `cannot authenticate to this host's broker: ${own.reason}`
    const isOwn = ({ nodeId }: { nodeId: number }) => nodeId % HOST_ID_STEP === file.host.nodeId
    this.#ownIds = [...new Set([file.host.nodeId, ...own.brokers.filter(isOwn).map(({ nodeId }) => nodeId)])]
    const missing = own.brokers.find((broker) => isOwn(broker) && broker.isFenced)
    if (missing !== undefined) return `broker ${missing.nodeId} belongs to this host, but does not run`
    const unknown = own.brokers.filter(
      (broker) => !isOwn(broker) && !broker.isFenced && !this.#reached.has(broker.nodeId),
    )
    const asking = unknown.map(async ({ nodeId, host, port }) => {
      const answer = await askBroker(`${host}:${port}`, how)
      if (answer.type === 'answered') this.#reached.add(nodeId)
      else if (answer.type === 'rejected') return `broker ${nodeId} on ${host} rejects this host: ${answer.reason}`
      else return `broker ${nodeId} runs on ${host}, but ${unreachableText(port, answer.reason)}`
      return null
    })
    return (await Promise.all(asking)).find((problem) => problem !== null) ?? null
  }

  async #expiredHosts(): Promise<string[]> {
    const { machine, file } = this.#target
    const isExpired = async (name: string): Promise<boolean> => {
      const request = file.cluster.etcdMembers.includes(name)
        ? { url: new URL(`${peerUrlOf(name)}/version`), tls: tlsOf(file.etcd ?? file.listener) }
        : null
      const requests = [
        { url: new URL(`https://${name}:${PORTS.clients}/live`), tls: brokerTls(this.#target) },
        request ?? [],
      ]
      const outcomes = await Promise.allSettled(
        requests.flat().map((one) => machine.http({ ...one, timeoutMs: RESPONSE_MS_MAX })),
      )
      return outcomes.some((outcome) => outcome.status === 'rejected' && outcome.reason.code === 'CERT_HAS_EXPIRED')
    }
    const others = othersOf(file)
    const answers = await Promise.all(others.map(isExpired))
    return others.filter((_, index) => answers[index])
  }

  async #silenceOfMember(): Promise<string | null> {
    const isRunning = (await this.#etcd.running()).includes(this.#target.file.host.name)
    return isRunning ? null : `its member does not answer on port ${PORTS.etcdPeers}`
  }

  async #unhealthyMembers(): Promise<string | null> {
    const isWhole = (await this.#etcd.healthy()).length === this.#target.file.cluster.etcdMembers.length
    return isWhole
      ? null
      : `${await this.#etcdState()}. Check that ports ${PORTS.etcdClients} and ${PORTS.etcdPeers} are open`
  }

  /** A broker that waits for its metadata store says only that it is not ready. */
  async #readiness(): Promise<string | null> {
    const problem = await this.#problemAt('/ready')
    if (problem === null || this.#target.file.cluster.postgres !== null) return problem
    return (await this.#etcd.healthy()).length > 0 ? problem : `${problem}; etcd: ${await this.#unhealthyMembers()}`
  }

  /** Returns the members of etcd that do not run, if the others are no majority. */
  async #awaitedHosts(): Promise<string[]> {
    const { etcdMembers } = this.#target.file.cluster
    const running = await this.#etcd.running()
    return 2 * running.length > etcdMembers.length ? [] : etcdMembers.filter((name) => !running.includes(name))
  }

  async #etcdState(): Promise<string> {
    const { etcdMembers } = this.#target.file.cluster
    const healthy = await this.#etcd.healthy()
    const missing = etcdMembers.filter((name) => !healthy.includes(name))
    const count = `${healthy.length} of ${etcdMembers.length} members are healthy`
    return missing.length === 0 ? count : `${count}, without ${missing.join(' and ')}`
  }

  /** Returns null if the broker's probe passes, and otherwise the reason. */
  async #problemAt(path: string): Promise<string | null> {
    const url = new URL(`http://127.0.0.1:${PORTS.metrics}${path}`)
    const reply = await this.#target.machine.http({ url, timeoutMs: RESPONSE_MS_MAX }).catch(() => null)
    if (reply === null) return `no answer on port ${PORTS.metrics}`
    return reply.status === 200 ? null : reply.body.trim().split('\n').join('; ')
  }

  async #until(service: ServiceName, problemOf: () => Promise<string | null>, msMax = START_MS_MAX): Promise<void> {
    const { machine, signal, warn } = this.#target
    const startMs = machine.clock.monotonicMs()
    let shownMs = startMs
    let copied: { readonly atMs: number; readonly freeBytes: number } | null = null
    for (;;) {
      if (!(await serviceOf(machine, service)).isRunning) throw stoppedError(service)
      const problem = await problemOf()
      if (problem === null) return
      const nowMs = machine.clock.monotonicMs()
      if (COPYING.test(problem) && nowMs - startMs < COPY_MS_MAX) {
        const freeBytes = machine.freeBytes(DATA)
        if (copied === null || Math.abs(freeBytes - copied.freeBytes) >= COPIED_BYTES_MIN)
          copied = { atMs: nowMs, freeBytes }
      }
      if (nowMs - (copied?.atMs ?? startMs) >= msMax)
        throw new NotReady(
          `The service ${service} is not ready after ${Math.round((nowMs - startMs) / 1000)} s: ${problem}. It keeps trying, and this command can be run again. For its log, run: journalctl -u ${service}`,
        )
      if (nowMs - shownMs >= PROGRESS_MS) {
        shownMs = nowMs
        warn(`Waiting for ${service}: ${problem}\n`)
      }
      await machine.timers.sleep(POLL_MS, { signal })
    }
  }
}

class NotReady extends Error {}

function stoppedError(service: ServiceName): Error {
  return new NotReady(
    `The service ${service} is not running. For the reason, run: journalctl -u ${service}. To start it, run: systemctl start ${service}`,
  )
}
