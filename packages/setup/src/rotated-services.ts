/**
 * The restarts that `ottla setup install` makes for a rotation. etcd reads its CA only when it starts. The broker's
 * files are written after that restart, so a broker that reports a CA also vouches for the member on its host
 * (README.md).
 */
import { X509Certificate } from 'node:crypto'
import { brokerTls } from './cluster-checks.ts'
import { hasEtcdData } from './etcd-data.ts'
import { EtcdMembers } from './etcd-members.ts'
import { brokerSettingsIn, type FileChange } from './file-changes.ts'
import { othersOf } from './host-checks.ts'
import { type Certificates, PORTS, SETTINGS_DIRECTORY } from './host-file.ts'
import type { Target } from './machine.ts'
import { invocationOf, type ServiceName, systemctl } from './services.ts'
import { BROKER_JAAS, BROKER_SETTINGS, ETCD_DIRECTORY, isEtcdMember, saslUserIn, settingsIn } from './system-files.ts'

const RESTART_MS_MAX = 60_000
const POLL_MS = 500

/** Returns the services of an installed host that must restart. Throws if the host is not ready for the changes. */
export async function planRestarts(target: Target, changes: readonly FileChange[]): Promise<ServiceName[]> {
  const needs = { etcd: await planEtcdRestart(target, changes), ottla: await isLockedOut(target, changes) }
  return (['etcd', 'ottla'] as const).filter((name) => needs[name])
}

/**
 * Returns whether the host's member must restart. Throws if the changes would cut the host off from a member,
 * or if the restart would leave etcd without a quorum.
 */
async function planEtcdRestart(target: Target, changes: readonly FileChange[]): Promise<boolean> {
  const { machine, file, allowsDegraded } = target
  if (file.cluster.postgres !== null) return false
  const prefix = `${SETTINGS_DIRECTORY}/${file.cluster.hasCompanyCa ? 'etcd-' : ''}`
  const changeOf = (path: string) => changes.find((change) => change.path === path)
  const [ca, identity] = [changeOf(`${prefix}ca.pem`)!, changeOf(`${prefix}broker.pem`)!]
  const present = { ca: machine.read(ca.path) ?? '', identity: machine.read(identity.path) ?? '' }
  const changesCa = [ca, changeOf(`${ETCD_DIRECTORY}/ca.pem`)].some((change) => change?.action === 'update')
  if (!changesCa && issuerOf(present.identity) === issuerOf(identity.text)) return false
  const restarts =
    changesCa && isEtcdMember(file) && hasEtcdData(machine) && (await invocationOf(machine, 'etcd')) !== null
  if (allowsDegraded === true) return restarts
  const healthyWith = (etcd: Certificates) => new EtcdMembers(machine, { ...file, etcd }).healthy()
  const [before, after] = await Promise.all([
    healthyWith(present),
    healthyWith({ ca: ca.text, identity: identity.text }),
  ])
  const lost = before.filter((name) => !after.includes(name) && !(restarts && name === file.host.name))
  if (lost.length > 0)
    throw new Error(
      `With the certificates in this file, this host could not connect to etcd on ${lost.join(' and ')}. Install the files of the rotation's previous step first. If you have staged them with --root, restart etcd there`,
    )
  const down = file.cluster.etcdMembers.filter((name) => !before.includes(name) && !after.includes(name))
  if (restarts && down.length > 0 && !down.includes(file.host.name))
    throw new Error(
      `etcd must restart to read its new CA, but it has no quorum without this host, because ${down.join(' and ')} is not healthy. Repair that first, or add --allow-degraded, which pauses failovers for some seconds`,
    )
  return restarts
}

/** Resolves when the member has a quorum again, or, if it had none, when it answers. */
export async function restartEtcd({ machine, file, signal, print }: Target): Promise<void> {
  const members = new EtcdMembers(machine, file)
  const { name } = file.host
  const hadQuorum = (await members.healthy()).includes(name)
  const earlier = await invocationOf(machine, 'etcd')
  await systemctl(machine, 'restart', '--no-block', 'etcd')
  const isBack = async (): Promise<boolean> =>
    (await invocationOf(machine, 'etcd')) !== earlier &&
    (await (hadQuorum ? members.healthy() : members.running())).includes(name)
  const endMs = machine.clock.monotonicMs() + RESTART_MS_MAX
  while (!(await isBack())) {
    if (machine.clock.monotonicMs() >= endMs)
      throw new Error(
        `etcd is not healthy ${RESTART_MS_MAX / 1000} s after its restart. Install no other host until it is, and then run this command again. For its log, run: journalctl -u etcd`,
      )
    await machine.timers.sleep(POLL_MS, { signal })
  }
  await print('Restarted etcd, which reads its CA only when it starts\n')
}

/**
 * Returns whether the broker runs with credentials that the changes replace, and that the others already reject. Such a
 * broker has missed a rotation, and would stall its partitions while it waited for a rolling restart.
 */
async function isLockedOut(target: Target, changes: readonly FileChange[]): Promise<boolean> {
  const { machine, file, askBroker } = target
  if (!brokerSettingsIn(changes).changed?.includes(BROKER_JAAS)) return false
  const credentials = saslUserIn(settingsIn(machine.read(BROKER_SETTINGS)!).get(BROKER_JAAS))
  if (credentials === null || (await invocationOf(machine, 'ottla')) === null) return false
  const how = { login: credentials, tls: brokerTls(target) }
  const answers = await Promise.all(othersOf(file).map((name) => askBroker(`${name}:${PORTS.clients}`, how)))
  return answers.some(({ type }) => type === 'rejected') && !answers.some(({ type }) => type === 'answered')
}

export async function restartBroker({ machine, print }: Target): Promise<void> {
  await systemctl(machine, 'restart', 'ottla')
  await print('Restarted the broker, whose old password the others reject\n')
}

function issuerOf(identity: string): string | null {
  try {
    return new X509Certificate(identity).issuer
  } catch {
    return null
  }
}
