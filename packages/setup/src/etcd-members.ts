/** Inspects the cluster's etcd, and replaces this host's member, through etcd's HTTP API. README.md has the invariant. */
import { errorMessageOf } from '@ottla/base'
import { retry } from '@ottla/base/time'
import { tlsOf } from './certificates.ts'
import { joinProblem } from './etcd-versions.ts'
import { type HostFile, PORTS } from './host-file.ts'
import type { Machine } from './machine.ts'
import { clientUrlOf, type EtcdBootstrap, firstBootstrap, peerUrlOf } from './system-files.ts'

interface Member {
  /** In decimal. */
  readonly id: string
  /** It is empty until a member that was added has started. */
  readonly name?: string
  readonly peerURLs: readonly string[]
  /** A member publishes these through a quorum, before it serves its first client. */
  readonly clientURLs?: readonly string[]
}

export interface Replacement {
  readonly bootstrap: EtcdBootstrap
  /** Null if an interrupted run has already removed the member. */
  readonly oldId: string | null
  /** The host through which the members are changed. */
  readonly survivor: string
}

export const RESPONSE_MS_MAX = 3_000
/** etcd rejects a change of its members until they have been connected for five seconds. */
const CHANGE_ATTEMPTS_MAX = 30
const CHANGE_BACKOFF_MS = 1_000
const IF_DOWN = 'Start them, and check that ports 2379 and 2380 are open. If two are lost, see docs/operate/etcd.md'
const IF_VERSION = 'Install the version of the other members here, or upgrade them first'
const IF_ALIVE = 'If its machine has just stopped, try again in ten seconds'

export class EtcdMembers {
  readonly #machine: Machine
  readonly #file: HostFile
  readonly #name: string
  readonly #otherNames: readonly string[]

  constructor(machine: Machine, file: HostFile) {
    this.#machine = machine
    this.#file = file
    this.#name = file.host.name
    this.#otherNames = file.cluster.etcdMembers.filter((name) => name !== file.host.name)
  }

  /** Returns the hosts whose member runs, with or without a quorum. */
  async running(): Promise<string[]> {
    const { etcdMembers } = this.#file.cluster
    const views = await Promise.all(etcdMembers.map((name) => this.#viewOf(peerUrlOf(name))))
    return etcdMembers.filter((_, index) => views[index] !== null)
  }

  /** Returns the hosts whose member has a quorum, and no alarm. */
  async healthy(): Promise<string[]> {
    const { etcdMembers } = this.#file.cluster
    const answers = await Promise.all(etcdMembers.map((name) => this.#isHealthy(clientUrlOf(name))))
    return etcdMembers.filter((_, index) => answers[index])
  }

  /** Decides how this host's member starts without data. Throws if it must be replaced instead. */
  async bootstrap({ hasBrokerJoined }: { readonly hasBrokerJoined: boolean }): Promise<EtcdBootstrap> {
    // The brokers are asked first, because in a new cluster they answer only after the members.
    const hadQuorum = hasBrokerJoined || (await this.#doesBrokerAnswer())
    const owns = (await this.#viewsOfOthers()).map((members) => members.find((member) => this.#isOwn(member)))
    if (hadQuorum && owns.length === 0)
      throw new Error(
        `This cluster has already run, but etcd does not answer on ${this.#otherNames.join(' and ')}. Start it there, and check that ports 2379 and 2380 are open. If this machine replaces a dead one, also add --replace`,
      )
    if (owns.some((own) => own === undefined || own.clientURLs?.length))
      throw new Error(
        `${this.#name} has already been a member of this cluster's etcd, but this machine lacks that member's data. If it replaces a dead machine, add --replace`,
      )
    return { ...firstBootstrap(this.#file), state: owns.some((own) => !own!.name) ? 'existing' : 'new' }
  }

  /** Throws unless the member is unreachable, and all others are healthy. Changes nothing. */
  async planReplacement(): Promise<Replacement> {
    const unhealthy = (names: readonly string[]) =>
      this.#refusal(`all other members must be healthy, and this is not true of ${names.join(' and ')}. ${IF_DOWN}`)
    // A healthy member has just read through a quorum, so its list of members is current.
    const healthy = await this.healthy()
    const survivor = this.#otherNames.find((name) => healthy.includes(name))
    if (survivor === undefined) {
      const running = await this.running()
      const down = this.#otherNames.filter((name) => !running.includes(name))
      throw unhealthy(down.length > 0 ? down : this.#otherNames)
    }
    const members = await this.#membersAt(peerUrlOf(survivor))
    const others = members.filter((member) => !this.#isOwn(member))
    const answers = await Promise.all(others.map(({ clientURLs }) => this.#isHealthy(clientURLs?.[0])))
    if (answers.includes(false))
      throw unhealthy(others.filter((_, index) => !answers[index]).map(({ name, peerURLs }) => name || peerURLs[0]!))
    const oldId = members.find((member) => this.#isOwn(member))?.id ?? null
    for (const other of others) {
      if (oldId === null || !(await this.#isConnected(other, oldId))) continue
      throw this.#refusal(`it is alive, and connected to ${other.name}. ${IF_ALIVE}`)
    }
    await this.#checkVersion(others)
    const own = `${this.#name}=${peerUrlOf(this.#name)}`
    const entries = [...others.map(({ name, peerURLs }) => `${name}=${peerURLs[0]}`), own]
    return { bootstrap: { state: 'existing', members: entries }, oldId, survivor }
  }

  /** Each attempt reads the members first, because the outcome of the previous attempt may be unknown. */
  async replace({ oldId, survivor }: Replacement, signal: AbortSignal): Promise<void> {
    const api = `${clientUrlOf(survivor)}/v3/cluster/member`
    const attempt = async (): Promise<void> => {
      const own = (await this.#membersAt(peerUrlOf(survivor))).find((member) => this.#isOwn(member))
      if (own !== undefined && own.id !== oldId) return
      if (own !== undefined) await this.#call(`${api}/remove`, { ID: oldId })
      await this.#call(`${api}/add`, { peerURLs: [peerUrlOf(this.#name)] })
    }
    const canRetry = (_: unknown, failures: number): boolean => failures < CHANGE_ATTEMPTS_MAX
    const options = { timers: this.#machine.timers, canRetry, backoffMs: () => CHANGE_BACKOFF_MS, signal }
    await retry(attempt, options).catch((error) => {
      throw this.#refusal(`${errorMessageOf(error)}. You can run this command again`)
    })
  }

  /** An etcd that is not on the PATH cannot be asked, and then judges for itself when it starts. */
  async #checkVersion(others: readonly Member[]): Promise<void> {
    const own = /^etcd Version: (\S+)/m.exec((await this.#machine.run('etcd', ['--version'])).output)?.[1]
    if (own === undefined) return
    for (const { name, peerURLs } of others) {
      const problem = joinProblem(own, JSON.parse(await this.#call(`${peerURLs[0]}/version`)))
      if (problem !== null) throw this.#refusal(`this machine has etcd ${own}, ${problem} on ${name}. ${IF_VERSION}`)
    }
  }

  #refusal(reason: string): Error {
    return new Error(`Cannot replace the etcd member ${this.#name}: ${reason}`)
  }

  #isOwn({ peerURLs }: Member): boolean {
    return [this.#name, ...this.#file.host.formerNames].some((name) => peerURLs.includes(peerUrlOf(name)))
  }

  /** A broker listens only after it has read its cluster from etcd. */
  async #doesBrokerAnswer(): Promise<boolean> {
    const { cluster, listener } = this.#file
    const urls = cluster.hosts.map(({ name }) => new URL(`https://${name}:${PORTS.clients}/live`))
    const asked = urls.map((url) => this.#machine.http({ url, tls: tlsOf(listener), timeoutMs: RESPONSE_MS_MAX }))
    return (await Promise.allSettled(asked)).some(({ status }) => status === 'fulfilled')
  }

  async #viewsOfOthers(): Promise<Member[][]> {
    const views = await Promise.all(this.#otherNames.map((name) => this.#viewOf(peerUrlOf(name))))
    // A member that has just started knows no members yet.
    return views.filter((view): view is Member[] => view !== null && view.length > 0)
  }

  #viewOf(peerUrl: string): Promise<Member[] | null> {
    return this.#membersAt(peerUrl).catch(() => null)
  }

  /** The peer port answers even without a quorum. Its ids are numbers of 64 bits, which JSON.parse would round. */
  async #membersAt(peerUrl: string): Promise<Member[]> {
    return JSON.parse((await this.#call(`${peerUrl}/members`)).replaceAll(/"id":(\d+)/g, '"id":"$1"')) ?? []
  }

  async #isHealthy(clientUrl: string | undefined): Promise<boolean> {
    if (clientUrl === undefined) return false
    return /"health":"true"/.test(await this.#call(`${clientUrl}/health`).catch(() => ''))
  }

  /** The old member's name now leads to this machine, so only the other members know whether it still runs. */
  async #isConnected(member: Member, id: string): Promise<boolean> {
    const metrics = await this.#call(`${member.clientURLs![0]}/metrics`)
    const hex = BigInt(id).toString(16)
    return new RegExp(`^etcd_network_active_peers\\{.*Remote="${hex}".*\\} [1-9]`, 'm').test(metrics)
  }

  async #call(url: string, body?: object): Promise<string> {
    const reply = await this.#machine.http({
      url: new URL(url),
      tls: tlsOf(this.#file.etcd ?? this.#file.listener),
      timeoutMs: RESPONSE_MS_MAX,
      ...(body && { body: JSON.stringify(body) }),
    })
    if (reply.status !== 200) throw new Error(`${url} has answered ${reply.status} ${reply.body.trim()}`)
    return reply.body
  }
}
