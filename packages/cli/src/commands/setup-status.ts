/** Waits for the services of a host that `ottla setup install` has started, and reports their state. */

import { EtcdMembers, RESPONSE_MS_MAX } from '@ottla/setup/etcd-members.ts'
import { type HostFile, PORTS } from '@ottla/setup/host-file.ts'
import type { Machine } from '@ottla/setup/machine.ts'
import { type ServiceName, serviceOf } from '@ottla/setup/services.ts'
import { isEtcdMember } from '@ottla/setup/system-files.ts'
import { type CommandContext, print } from '../context.ts'
import { CommandError } from '../exit-codes.ts'
import { fields } from '../output/output.ts'

const START_MS_MAX = 120_000
const POLL_MS = 500
const PROGRESS_MS = 10_000

export class HostStatus {
  readonly #context: CommandContext
  readonly #machine: Machine
  readonly #file: HostFile
  readonly #etcd: EtcdMembers

  constructor(context: CommandContext, { machine, file }: { machine: Machine; file: HostFile }) {
    this.#context = context
    this.#machine = machine
    this.#file = file
    this.#etcd = new EtcdMembers(machine, file)
  }

  /** Waits until the broker is ready, unless etcd needs hosts that are not installed yet. */
  async untilStarted(): Promise<void> {
    const { host } = this.#file
    if (isEtcdMember(this.#file))
      await this.#until('etcd', async () => ((await this.#etcd.running()).includes(host.name) ? null : 'no answer'))
    if ((await this.#awaitedHosts()).length === 0) await this.#until('ottla', () => this.#problemAt('/ready'))
  }

  /** Waits until all members of etcd are healthy, and then for as long as the broker copies its replicas. */
  async untilWhole(): Promise<void> {
    const isWhole = async () => (await this.#etcd.healthy()).length === this.#file.cluster.etcdMembers.length
    if (isEtcdMember(this.#file))
      await this.#until('etcd', async () => ((await isWhole()) ? null : 'a member is not healthy'))
    await this.#until('ottla', () => this.#problemAt('/ready'))
    await this.#until('ottla', () => this.#problemAt('/in-sync'), Number.POSITIVE_INFINITY)
  }

  /** Throws CommandError after the report if a service does not run. */
  async report(): Promise<void> {
    const { cluster, host } = this.#file
    const names: ServiceName[] = isEtcdMember(this.#file) ? ['etcd', 'ottla'] : ['ottla']
    const services = await Promise.all(names.map((name) => serviceOf(this.#machine, name)))
    const stopped = names.filter((_, index) => !services[index]!.isRunning)
    const awaited = await this.#awaitedHosts()
    const broker = stopped.includes('ottla')
      ? 'stopped'
      : awaited.length > 0
        ? 'waiting for etcd'
        : await this.#brokerState()
    const rows: [string, string][] = [[`broker ${host.nodeId}`, `${broker}, at ${host.name}:${PORTS.clients}`]]
    if (cluster.postgres === null)
      rows.unshift(['etcd', awaited.length > 0 ? 'no quorum yet' : await this.#etcdState()])
    await print(this.#context, fields(rows))
    if (stopped.length > 0) throw stoppedError(stopped[0]!)
    if (awaited.length > 0)
      await print(
        this.#context,
        `Install ${awaited.join(' and ')} next. If you have, open ports ${PORTS.etcdClients} and ${PORTS.etcdPeers} between the hosts.\n`,
      )
    if (awaited.length > 0 && isEtcdMember(this.#file))
      await print(
        this.#context,
        'If this machine replaces a dead one, first run "systemctl stop etcd ottla". Then open the ports, and install it with --replace.\n',
      )
  }

  /** Returns the members of etcd that do not run, if the others are no majority. */
  async #awaitedHosts(): Promise<string[]> {
    const { etcdMembers } = this.#file.cluster
    const running = await this.#etcd.running()
    return 2 * running.length > etcdMembers.length ? [] : etcdMembers.filter((name) => !running.includes(name))
  }

  async #etcdState(): Promise<string> {
    const { etcdMembers } = this.#file.cluster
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
    const reply = await this.#machine.http({ url, timeoutMs: RESPONSE_MS_MAX }).catch(() => null)
    if (reply === null) return `no answer on port ${PORTS.metrics}`
    return reply.status === 200 ? null : reply.body.trim().split('\n').join('; ')
  }

  async #until(service: ServiceName, problemOf: () => Promise<string | null>, msMax = START_MS_MAX): Promise<void> {
    const { clock, signal, streams } = this.#context
    const startMs = clock.monotonicMs()
    let shownMs = startMs
    for (let problem = await problemOf(); problem !== null; problem = await problemOf()) {
      await this.#machine.timers.sleep(POLL_MS, { signal })
      if (!(await serviceOf(this.#machine, service)).isRunning) throw stoppedError(service)
      const nowMs = clock.monotonicMs()
      if (nowMs - startMs > msMax)
        throw new CommandError(
          `The service ${service} is not ready after ${msMax / 1000} s (${problem}), and keeps trying. For the reason, run: journalctl -u ${service}`,
        )
      if (nowMs - shownMs < PROGRESS_MS) continue
      shownMs = nowMs
      streams.writeError(`Waiting for ${service}: ${problem}\n`)
    }
  }
}

function stoppedError(service: ServiceName): CommandError {
  return new CommandError(
    `The service ${service} is not running. For the reason, run: journalctl -u ${service}. To start it, run: systemctl start ${service}`,
  )
}
