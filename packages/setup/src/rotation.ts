/**
 * Replaces the CAs, the certificates and the passwords of a running cluster, in four steps (README.md).
 *
 * `rotation.json` in the operator's directory is a `State`, and has the new CA's key. A step first writes it, with all
 * that is random and `isDone: false`. It then changes the cluster's users and the directory, which it can repeat, and
 * then writes `isDone: true`.
 */
import { join } from 'node:path'
import type { ClientTls } from '@ottla/base/tls'
import { newAuthority } from './certificate-authority.ts'
import { allOf, tlsOf } from './certificates.ts'
import { bootstrapOf, type Cluster, fileText, type HostFile, having, isText, parsed } from './host-file.ts'
import { isOfCluster } from './host-record.ts'
import type { Machine, SaslUser } from './machine.ts'
import { newPasswords, random } from './new-cluster.ts'
import { ADMIN_SETTINGS, authorityNameOf, type Contents, OperatorDirectory } from './operator-directory.ts'
import { type BrokerState, type CaChange, type Obstacle, obstaclesOf, without } from './rotation-rules.ts'
import { SetupError } from './setup-error.ts'
import { settingsIn } from './system-files.ts'

export type Step = 1 | 2 | 3 | 4

export interface ClusterAdmin extends AsyncDisposable {
  /** Returns all registered brokers. */
  brokers(): Promise<BrokerState[]>
  setPassword(user: string, password: string): Promise<void>
  /** Ends the user's sessions too. A user that does not exist is no error. */
  removeUser(user: string): Promise<void>
}

export interface RotationPorts {
  readonly machine: Machine
  readonly signal: AbortSignal
  /** Resolves with null if the brokers reject the credentials, and rejects if none answers. */
  connect(bootstrap: string, how: { readonly login: SaslUser; readonly tls: ClientTls }): Promise<ClusterAdmin | null>
}

export interface StepOptions {
  /** The hosts that are down, and for which the step does not wait. */
  readonly without?: readonly string[]
  /** The directory with the new certificates of the operator's CA. */
  readonly certificates?: string | undefined
}

export interface Progress {
  readonly step: Step
  /** False if the step was interrupted. */
  readonly isDone: boolean
  /** Whether applications must trust a further CA. */
  readonly changesClientCa: boolean
  /** Whether old host files have the present credentials for PostgreSQL. */
  readonly hasOldDatabaseLogin: boolean
  readonly cluster: Cluster
}

interface State {
  readonly step: Step
  readonly isDone: boolean
  readonly listener: CaChange
  /** Null with PostgreSQL. */
  readonly etcd: CaChange | null
  /** The key of the set-up's new CA, if it has one. */
  readonly key: string | null
  /** The brokers' new user and the new passwords, from step 3 on. */
  readonly logins: Pick<Cluster, 'brokerUser' | 'passwords'> | null
  readonly databaseLogin: string
}

const STATE = 'rotation.json'
const NAME_BYTES = 4
/** A broker reloads its listener's files every ten seconds. */
const RELOAD_MS_MAX = 15_000
const POLL_MS = 1_000

const isChange = having({ before: isText, after: isText })
const areCredentials = having({ brokerUser: isText, passwords: having({ admin: isText, broker: isText }) })
const isState = having({
  step: (step) => step === 1 || step === 2 || step === 3 || step === 4,
  isDone: (isDone) => typeof isDone === 'boolean',
  listener: isChange,
  etcd: (etcd) => etcd === null || isChange(etcd),
  key: (key) => key === null || isText(key),
  logins: (value) => value === null || areCredentials(value),
  databaseLogin: isText,
})

export class Rotation {
  readonly #ports: RotationPorts
  readonly #path: string
  readonly #directory: OperatorDirectory

  constructor(ports: RotationPorts, path: string) {
    this.#ports = ports
    this.#path = path
    this.#directory = new OperatorDirectory(ports.machine, path)
  }

  /** Returns the last step that has begun, or null if the directory has never had a rotation. */
  progress(): Progress | null {
    const { cluster } = this.#directory.open()
    const state = this.#state()
    if (state === null) return null
    const { step, isDone, listener, databaseLogin } = state
    const changesClientCa = without(listener.after, listener.before) !== ''
    const hasOldDatabaseLogin = cluster.postgres !== null && databaseLogin === databaseCredentialsOf(cluster)
    return { step, isDone, changesClientCa, hasOldDatabaseLogin, cluster }
  }

  /** Takes the next step, or completes an interrupted one. The step that was taken last changes nothing. */
  async take(step: Step, options: StepOptions = {}): Promise<Progress> {
    const contents = this.#directory.open()
    const last = this.#state()
    if (last?.step === step && last.isDone) return this.progress()!
    const due = last === null ? 1 : last.isDone ? (last.step % 4) + 1 : last.step
    if (step !== due) throw new SetupError(`The next step of the rotation is ${due}, not ${step}`)
    checkCertificatesOption(contents.cluster, { step, ...options })
    let state = last!
    if (last?.step !== step) state = await this.#begin(step, { contents, last, ...options })
    const change = await this.#changeOf(state, { contents, ...options })
    // Without the brokers, a step that changes users does not begin.
    await using admin = step >= 3 ? await this.#connect(contents, state) : null
    this.#write(state)
    if (admin !== null) await changeUsers(admin, { ...state, cluster: contents.cluster })
    this.#directory.commit(contents, change)
    this.#write({ ...state, isDone: true })
    return this.progress()!
  }

  async #begin(
    step: Step,
    { contents, last, ...options }: StepOptions & { contents: Contents; last: State | null },
  ): Promise<State> {
    if (step === 1) return this.#newState(contents, options)
    await this.#checkHosts(last!, { contents, ...options })
    const logins = step === 3 ? { brokerUser: `broker-${random(NAME_BYTES)}`, passwords: newPasswords() } : last!.logins
    return { ...last!, step, isDone: false, logins }
  }

  #newState({ cluster, ca }: Contents, { certificates }: StepOptions): State {
    if (cluster.brokerUser === 'admin')
      throw new SetupError('The brokers log in as admin, whose password the rotation changes. Give them their own user')
    const name = authorityNameOf(cluster)
    const nowMs = this.#ports.machine.clock.wallMs()
    const authority = name === null ? null : newAuthority(`Ottla CA ${cluster.id} ${random(NAME_BYTES)}`, nowMs)
    // A CA that the operator has added to the file stays.
    const ownChange = (before: string): CaChange => {
      const added = allOf(before).filter((one) => !isOfCluster(`${one}`, { cluster }))
      return { before, after: authority!.chain + added.join('') }
    }
    const listener = cluster.hasCompanyCa ? { before: ca, after: this.#directory.caIn(certificates!) } : ownChange(ca)
    const etcd = cluster.postgres === null ? ownChange(this.#directory.required(`${name}.pem`)) : null
    const key = authority?.key ?? null
    return { step: 1, isDone: false, listener, etcd, key, logins: null, databaseLogin: databaseCredentialsOf(cluster) }
  }

  /** Throws unless every host has taken the step, or is down and excused. */
  async #checkHosts(
    state: State,
    { contents, without: excused = [] }: StepOptions & { contents: Contents },
  ): Promise<void> {
    const { machine, signal } = this.#ports
    const { cluster } = contents
    const step = state.step as 1 | 2 | 3
    const users = step === 3 ? [state.logins!.brokerUser] : [cluster.brokerUser, ...cluster.formerBrokerUsers]
    // If all certificates have expired, no broker can be asked, and the new ones of step 2 are the repair.
    if (step === 1 && cluster.hosts.every(({ name }) => excused.includes(name))) {
      await using admin = await this.#connect(contents, state).catch(() => null)
      if (admin === null) return
    }
    await using admin = await this.#connect(contents, state)
    const endMs = machine.clock.monotonicMs() + RELOAD_MS_MAX
    for (;;) {
      const found = obstaclesOf(cluster, await admin.brokers(), { ...state, step, users })
      const obstacles = found.filter(({ host, problem }) => problem !== null || !excused.includes(host))
      if (obstacles.length === 0) return
      if (machine.clock.monotonicMs() >= endMs)
        throw new Error(
          [`Not all hosts have taken step ${step}, so nothing was changed:`, ...obstacles.map(textOf)].join('\n'),
        )
      await machine.timers.sleep(POLL_MS, { signal })
    }
  }

  async #changeOf(
    { step, listener, etcd, key, logins }: State,
    { contents, certificates }: StepOptions & { contents: Contents },
  ) {
    const trusted = ({ before, after }: CaChange) => (step < 3 ? before + without(after, before) : after)
    const name = authorityNameOf(contents.cluster)
    const ca = trusted(listener)
    const files: Record<string, string> = { 'ca.pem': ca, ...(etcd && { [`${name}.pem`]: trusted(etcd) }) }
    const cluster = withCredentials(contents.cluster, { step, logins })
    if (step === 2) {
      const authority = key === null ? null : { key, chain: files[`${name}.pem`]! }
      // A certificate of the old CA would pass the check against both.
      const issuers = { cluster, ca: listener.after, authority, certificates }
      const issued = await Array.fromAsync(cluster.hosts, (host) => this.#directory.hostFileOf(host, issuers))
      const hostFiles = issued.map((file) => ({ ...file, listener: { ...file.listener, ca } }))
      return { cluster, hostFiles, files: { ...files, ...(key !== null && { [`${name}.key`]: key }) } }
    }
    const hostFiles = cluster.hosts.flatMap((host): HostFile[] => {
      const file = contents.hostFiles.get(host.name)
      if (file === undefined) return []
      return [
        { cluster, host, listener: { ...file.listener, ca }, etcd: file.etcd && { ...file.etcd, ca: trusted(etcd!) } },
      ]
    })
    return { cluster, hostFiles, files }
  }

  /** After an interrupted step 3, admin may have either password. */
  async #connect({ cluster, ca }: Contents, { logins }: State): Promise<ClusterAdmin> {
    const bootstrap =
      settingsIn(this.#directory.read(ADMIN_SETTINGS) ?? '').get('bootstrap.servers') ?? bootstrapOf(cluster)
    const tls = { ...tlsOf({ ca, identity: '' }), identity: null }
    for (const password of new Set([cluster.passwords.admin, logins?.passwords.admin ?? cluster.passwords.admin])) {
      const admin = await this.#ports.connect(bootstrap, {
        login: { mechanism: 'SCRAM-SHA-256', username: 'admin', password },
        tls,
      })
      if (admin !== null) return admin
    }
    throw new Error(
      `The brokers reject the password of admin. If you have changed it, run: ottla setup update ${this.#path} --admin-password-file FILE`,
    )
  }

  #state(): State | null {
    const text = this.#directory.read(STATE)
    const path = join(this.#path, STATE)
    return text === null ? null : parsed(text, isState, `${path} is damaged, or is from a later version of Ottla`)
  }

  #write(state: State): void {
    this.#ports.machine.write(join(this.#path, STATE), fileText(state), { mode: 0o600 })
  }
}

function checkCertificatesOption(
  { hasCompanyCa }: Cluster,
  { step, certificates }: StepOptions & { step: Step },
): void {
  if (hasCompanyCa && step <= 2 && certificates === undefined)
    throw new SetupError('This cluster has certificates of your own CA: pass the new ones with --certificates')
  if (!hasCompanyCa && certificates !== undefined)
    throw new SetupError('The set-up issues the certificates of this cluster, so --certificates cannot be used')
}

function withCredentials(cluster: Cluster, { step, logins }: Pick<State, 'step' | 'logins'>): Cluster {
  if (step !== 3) return step === 4 ? { ...cluster, formerBrokerUsers: [] } : cluster
  const former = new Set([...cluster.formerBrokerUsers, cluster.brokerUser])
  former.delete(logins!.brokerUser)
  return { ...cluster, ...logins, formerBrokerUsers: [...former] }
}

/** The password of admin changes last, because this connection may have to authenticate again. */
async function changeUsers(
  admin: ClusterAdmin,
  { step, logins, cluster }: State & { cluster: Cluster },
): Promise<void> {
  if (step === 4) {
    for (const user of cluster.formerBrokerUsers) await admin.removeUser(user)
    return
  }
  await admin.setPassword(logins!.brokerUser, logins!.passwords.broker)
  await admin.setPassword('admin', logins!.passwords.admin)
}

function databaseCredentialsOf({ postgres }: Cluster): string {
  return [postgres?.files['password-file'], postgres?.files['sslkey']].join('')
}

function textOf({ host, problem }: Obstacle): string {
  return `${host} ${problem ?? `has a broker that does not answer. Start it, or go on with: --without ${host}`}`
}
