/** Waits for the services of a host that `ottla setup install` has started, and reports their state. */
import { EtcdMembers, RESPONSE_MS_MAX } from './etcd-members.ts'
import { PORTS } from './host-file.ts'
import type { Target } from './machine.ts'
import { type ServiceName, serviceOf } from './services.ts'
import { isEtcdMember } from './system-files.ts'

export interface HostReport {
  readonly states: readonly (readonly [service: string, state: string])[]
  /** Set if a service does not run. */
  readonly error: Error | null
  /** The operator's next steps. */
  readonly advice: readonly string[]
}

const START_MS_MAX = 120_000
const POLL_MS = 500
const PROGRESS_MS = 10_000
const IF_REPLACING =
  'If this machine replaces a dead one, first run "systemctl stop etcd ottla". Then open the ports, and install it with --replace.'

export class HostStatus {
  readonly #target: Target
  readonly #etcd: EtcdMembers

  constructor(target: Target) {
    this.#target = target
    this.#etcd = new EtcdMembers(target.machine, target.file)
  }

  /** Waits until the broker is ready, unless etcd needs hosts that are not installed yet. */
  async untilStarted(): Promise<void> {
    const { file } = this.#target
    const isRunning = async () => (await this.#etcd.running()).includes(file.host.name)
    if (isEtcdMember(file)) await this.#until('etcd', async () => ((await isRunning()) ? null : 'no answer'))
    if ((await this.#awaitedHosts()).length === 0) await this.#until('ottla', () => this.#problemAt('/ready'))
  }

  /** Waits until all members of etcd are healthy, and then for as long as the broker copies its replicas. */
  async untilWhole(): Promise<void> {
    const { file } = this.#target
    const isWhole = async () => (await this.#etcd.healthy()).length === file.cluster.etcdMembers.length
    if (isEtcdMember(file)) await this.#until('etcd', async () => ((await isWhole()) ? null : 'a member is unhealthy'))
    await this.#until('ottla', () => this.#problemAt('/ready'))
    await this.#until('ottla', () => this.#problemAt('/in-sync'), Number.POSITIVE_INFINITY)
  }

  async report(): Promise<HostReport> {
    const { cluster, host } = this.#target.file
    const isMember = isEtcdMember(this.#target.file)
    const isStopped = async (name: ServiceName) => !(await serviceOf(this.#target.machine, name)).isRunning
    const isBrokerStopped = await isStopped('ottla')
    const stopped = isMember && (await isStopped('etcd')) ? 'etcd' : isBrokerStopped ? 'ottla' : null
    const awaited = await this.#awaitedHosts()
    const isWaiting = awaited.length > 0
    const broker = isBrokerStopped ? 'stopped' : isWaiting ? 'waiting for etcd' : await this.#brokerState()
    const states: [string, string][] = [[`broker ${host.nodeId}`, `${broker}, at ${host.name}:${PORTS.clients}`]]
    if (cluster.postgres === null) states.unshift(['etcd', isWaiting ? 'no quorum yet' : await this.#etcdState()])
    const next = `Install ${awaited.join(' and ')} next. If you have, open ports ${PORTS.etcdClients} and ${PORTS.etcdPeers} between the hosts.`
    const advice = !isWaiting ? [] : isMember ? [next, IF_REPLACING] : [next]
    return { states, error: stopped && stoppedError(stopped), advice }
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

  async #brokerState(): Promise<string> {
    const problem = await this.#problemAt('/ready')
    if (problem !== null) return `not ready (${problem})`
    return (await this.#problemAt('/in-sync')) === null ? 'ready and in sync' : 'ready'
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
    for (let problem = await problemOf(); problem !== null; problem = await problemOf()) {
      await machine.timers.sleep(POLL_MS, { signal })
      if (!(await serviceOf(machine, service)).isRunning) throw stoppedError(service)
      const nowMs = machine.clock.monotonicMs()
      if (nowMs - startMs > msMax)
        throw new Error(
          `The service ${service} is not ready after ${msMax / 1000} s (${problem}), and keeps trying. For the reason, run: journalctl -u ${service}`,
        )
      if (nowMs - shownMs < PROGRESS_MS) continue
      shownMs = nowMs
      warn(`Waiting for ${service}: ${problem}\n`)
    }
  }
}

function stoppedError(service: ServiceName): Error {
  return new Error(
    `The service ${service} is not running. For the reason, run: journalctl -u ${service}. To start it, run: systemctl start ${service}`,
  )
}
