/** The checks of `ottla setup install` against the brokers that run on other hosts. None of them changes anything. */
import { listed } from '@ottla/base'
import type { ClientTls } from '@ottla/base/tls'
import { GUARDED_DEFAULTS, HOST_ID_STEP } from '@ottla/config'
import { AGREED_SETTINGS, comparable, isFixed, OF_ONE_HOST } from './broker-settings.ts'
import { certificatesIn, tlsOf } from './certificates.ts'
import { RESPONSE_MS_MAX } from './etcd-members.ts'
import { brokerSettingsIn, type FileChange } from './file-changes.ts'
import { DATA, othersOf } from './host-checks.ts'
import { adminOf, PORTS, SETTINGS_DIRECTORY } from './host-file.ts'
import type { AskBroker, BrokerView, SaslUser, Target } from './machine.ts'
import { BROKER_JAAS, saslUserIn, serverProperties, settingsIn } from './system-files.ts'

/** By the name of the host. */
type Answers = ReadonlyMap<string, Awaited<ReturnType<AskBroker>>>

/** A broker of a new cluster may listen just before it knows its first users. */
const AUTHENTICATION_ATTEMPTS_MAX = 3
const AUTHENTICATION_BACKOFF_MS = 1_000
/** A running broker reports its own values of these, whatever its file has. */
const SET_AT_START = ['broker.id', 'listeners', 'listener.security.protocol.map', 'cordoned.log.dirs']
const IMPORTING = 'ssh HOST sudo cat /etc/ottla/server.properties | ottla setup update DIRECTORY --import -'
const IF_STALE = `Install the newest file. If the hosts were edited by hand, bring their settings into the directory: ${IMPORTING}`

/** Trusts the file's CA, and any that the operator has put on the host. */
export function brokerTls({ machine, file }: Target): ClientTls {
  const own = certificatesIn(machine.read(`${SETTINGS_DIRECTORY}/ca.pem`) ?? '')
  return tlsOf({ ...file.listener, ca: own === file.listener.ca ? own : file.listener.ca + own })
}

/** Authenticates to the other hosts as this host's broker will. Asks nobody if its credentials have been removed. */
export async function askOthers(target: Target, changes: readonly FileChange[]): Promise<Answers> {
  const credentials = saslUserIn(settingsIn(brokerSettingsIn(changes).text).get(BROKER_JAAS))
  return credentials === null ? new Map() : await ask(target, { login: credentials, hosts: othersOf(target.file) })
}

/**
 * Throws if the file gives an installed host credentials that the running brokers reject, or lacks a change of a guarded
 * default that all of them have. A hand edit on one host, or a changed password of admin, does not stop a renewal.
 */
export async function checkInstalledHost(target: Target, changes: readonly FileChange[]): Promise<void> {
  const { changed, text } = brokerSettingsIn(changes)
  if (changed?.includes(BROKER_JAAS)) checkAccepted(await askOthers(target, changes))
  const running = [...viewsIn(await askAsAdmin(target, othersOf(target.file))).values()]
  const comparison = new Comparison(target, [settingsIn(serverProperties(target.file)), settingsIn(text)])
  const names = GUARDED_DEFAULTS.filter((name) => running.every((view) => comparison.lacks(name, view)))
  if (running.length > 0) refuse(target, comparison.problemOf(names, running))
}

/** Throws unless a broker with these files would work with the running ones. In a new cluster, none runs yet. */
export async function checkCluster(
  target: Target,
  { changes, answers }: { readonly changes: readonly FileChange[]; readonly answers: Answers },
): Promise<void> {
  checkAccepted(answers)
  const views = viewsIn(answers)
  if (views.size === 0) return await checkNoneRuns(target, changes)
  const own = settingsIn(brokerSettingsIn(changes).text)
  refuse(target, [
    ...takenId(target, views),
    ...missingBrokers(target, { own, views }),
    ...(await differences(target, { own, views })),
  ])
}

function refuse(target: Target, problems: readonly string[]): void {
  if (problems.length === 0) return
  if (!target.isForced) throw new Error(`${problems.join('\n')}\nTo install this file anyway, add --force`)
  for (const problem of problems) target.warn(`Warning: ${problem}\n`)
}

async function ask(
  target: Target,
  { hosts, ...how }: { hosts: readonly string[]; login: SaslUser; withSettings?: boolean },
): Promise<Answers> {
  const { askBroker, machine, signal } = target
  const tls = brokerTls(target)
  for (let attempt = 1; ; attempt++) {
    const asking = hosts.map(
      async (name) => [name, await askBroker(`${name}:${PORTS.clients}`, { ...how, tls })] as const,
    )
    const answers = new Map(await Promise.all(asking))
    if (rejectionIn(answers) === null || attempt === AUTHENTICATION_ATTEMPTS_MAX) return answers
    await machine.timers.sleep(AUTHENTICATION_BACKOFF_MS, { signal })
  }
}

function askAsAdmin(target: Target, hosts: readonly string[]): Promise<Answers> {
  return ask(target, { login: adminOf(target.file.cluster), hosts, withSettings: true })
}

function viewsIn(answers: Answers): Map<string, BrokerView> {
  return new Map([...answers].flatMap(([name, answer]) => (answer.type === 'answered' ? [[name, answer]] : [])))
}

/** The users are the cluster's, so one broker that accepts a password outweighs one with stale metadata. */
function rejectionIn(answers: Answers): string | null {
  for (const answer of viewsIn(answers).size > 0 ? [] : answers.values())
    if (answer.type === 'rejected') return answer.reason
  return null
}

function checkAccepted(answers: Answers): void {
  const reason = rejectionIn(answers)
  if (reason !== null)
    throw new Error(`The running brokers reject the brokers' password in this file (${reason}). ${IF_STALE}`)
}

/** A broker that joins without reaching the others would stall its partitions. The metrics port may show that they run. */
async function checkNoneRuns(target: Target, changes: readonly FileChange[]): Promise<void> {
  const { machine, file } = target
  const isReady = (name: string) =>
    machine.http({ url: new URL(`http://${name}:${PORTS.metrics}/ready`), timeoutMs: RESPONSE_MS_MAX }).then(
      ({ status }) => status === 200,
      () => false,
    )
  const others = othersOf(file)
  const states = await Promise.all(others.map(isReady))
  const ready = others.find((_, index) => states[index])
  if (ready === undefined) return
  // That broker may have started since the first question.
  const answers = await askOthers(target, changes)
  const answer = answers.get(ready)
  if (viewsIn(answers).size > 0 || rejectionIn(answers) !== null)
    return await checkCluster(target, { changes, answers })
  if (answer?.type !== 'unreachable') return
  throw new Error(`A broker runs on ${ready}, but ${unreachableText(PORTS.clients, answer.reason)}`)
}

export function unreachableText(port: number, reason: string): string {
  return `this host cannot connect to it (${reason}). Check that port ${port} is open between the hosts`
}

interface Compared {
  readonly own: ReadonlyMap<string, string>
  readonly views: ReadonlyMap<string, BrokerView>
}

/** A broker with an empty disk does not start while its id is registered for another host. */
function takenId({ file: { host } }: Target, views: Compared['views']): string[] {
  const others = [...views.values().flatMap(({ brokers }) => brokers)].filter(
    (broker) => broker.nodeId === host.nodeId && broker.host !== host.name,
  )
  const other = others.find(({ isFenced }) => !isFenced) ?? others[0]
  if (other === undefined) return []
  if (other.isFenced)
    return [
      `This file is for broker ${host.nodeId}, which is still registered for ${other.host}. If that machine is gone for good, run: ottla broker unregister --host ${other.host}`,
    ]
  return [
    `This file is for broker ${host.nodeId}, but that broker runs on ${other.host}. Stop it for good, or use the newest copy of the directory. If its machine has just stopped, try again in ten seconds`,
  ]
}

/** A further broker whose directory is on the disk starts despite a lower setting. */
function missingBrokers({ machine, file }: Target, { own, views }: Compared): string[] {
  const count = Number(own.get('brokers.per.host') ?? 1)
  const registered = new Set(views.values().flatMap(({ brokers }) => brokers.map(({ nodeId }) => nodeId)))
  const missing = [...registered].filter(
    (id) =>
      id % HOST_ID_STEP === file.host.nodeId &&
      id > count * HOST_ID_STEP &&
      !machine.list(DATA).includes(`broker.${id}`),
  )
  if (missing.length === 0) return []
  const needed = Math.ceil(Math.max(...missing) / HOST_ID_STEP)
  return [
    `The cluster expects broker ${listed(missing.map(String))} on this host, but this file has brokers.per.host=${count}. Run: ottla setup update DIRECTORY --host ${file.host.name} --set brokers.per.host=${needed}`,
  ]
}

async function differences(target: Target, { own, views }: Compared): Promise<string[]> {
  const answers = await askAsAdmin(target, [...views.keys()])
  const running = [...viewsIn(answers).values()]
  if (running.length === 0) {
    const [reason] = answers.values().flatMap((answer) => (answer.type === 'answered' ? [] : [answer.reason]))
    return [
      `Cannot read the settings of the running brokers as the user admin (${reason}). If its password has changed, run: ottla setup update DIRECTORY --admin-password-file FILE`,
    ]
  }
  const comparison = new Comparison(target, [own])
  const isUnknown = (name: string) => running.every((view) => comparison.lacks(name, view))
  // One broker suffices, because the others may be the ones that have missed the change.
  const refused = [
    ...AGREED_SETTINGS.filter(isUnknown),
    ...GUARDED_DEFAULTS.filter((name) => running.some((view) => comparison.lacks(name, view))),
  ]
  const lacking = [...running[0]!.settings.keys()].filter(
    (name) => !refused.includes(name) && !isFixed(name, target.file) && isUnknown(name),
  )
  if (lacking.length > 0)
    target.warn(`Warning: The running brokers have other values of ${listed(lacking)} than this file. ${IF_STALE}\n`)
  return comparison.problemOf(refused, running)
}

/** Compares the settings that a host would have with those of running brokers. */
class Comparison {
  /** A value that the directory has had before is no difference: the rollout of its change has not reached that broker. */
  readonly #known: readonly Compared['own'][]
  readonly #ofOneHost: ReadonlySet<string>

  /** The first of `own` is shown as the file's. */
  constructor({ file: { cluster, host } }: Target, own: readonly Compared['own'][]) {
    const earlier = cluster.history.flatMap(({ earlierSettings: settings }) =>
      settings === null ? [] : [settingsIn(serverProperties({ cluster: { ...cluster, settings }, host }))],
    )
    this.#known = [...own, ...earlier]
    const ofHosts = settingsIn(cluster.hosts.flatMap(({ settings }) => settings).join('\n'))
    this.#ofOneHost = new Set([...OF_ONE_HOST, ...SET_AT_START, ...ofHosts.keys()])
  }

  /** Whether the broker is known to have a value that this file has never had. */
  lacks(name: string, { settings, overrides }: BrokerView): boolean {
    if (this.#ofOneHost.has(name) || overrides.some((one) => one.name === name)) return false
    const theirs = comparable(name, settings.get(name))
    return !this.#known.some((ours) => comparable(name, ours.get(name)) === theirs)
  }

  problemOf(names: readonly string[], running: readonly BrokerView[]): string[] {
    const valueText = (name: string, settings: Compared['own']) =>
      settings.has(name) ? `${name}=${settings.get(name)}` : `no ${name}`
    const lines = names.map((name) => {
      const { settings } = running.find((view) => this.lacks(name, view))!
      return `The running brokers have ${valueText(name, settings)}, but this file has ${valueText(name, this.#known[0]!)}`
    })
    return lines.length === 0 ? [] : [`${lines.join('\n')}\n${IF_STALE}`]
  }
}
