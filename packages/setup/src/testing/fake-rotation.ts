/** The brokers of a fake site as a rotation sees them, and who can connect to whom. */
import { certificatesIn } from '../certificates.ts'
import { type ClusterAdmin, Rotation, type RotationPorts, type Step, type StepOptions } from '../rotation.ts'
import type { Credentials } from '../rotation-rules.ts'
import { BROKER_JAAS, saslUserIn, settingsIn } from '../system-files.ts'
import { type FakeHost, type FakeSite, NAMES, trusts } from './fake-hosts.ts'

export function credentialsOf(host: FakeHost): Credentials {
  const read = (name: string) => certificatesIn(host.read(`/etc/ottla/${name}.pem`) ?? '')
  return {
    user: saslUserIn(host.settings.get(BROKER_JAAS))?.username ?? '',
    chain: read('broker'),
    trusted: read('ca'),
    storeChain: read('etcd-broker') || read('broker'),
    storeTrusted: read('etcd-ca') || read('ca'),
  }
}

export function connectTo(site: FakeSite): RotationPorts['connect'] {
  return async (bootstrap, { login, tls }) => {
    const isReached = (name: string): boolean => {
      const host = site.hosts.get(name)
      return host !== undefined && host.brokerIds.length > 0 && trusts(tls.trusted!, credentialsOf(host).chain)
    }
    if (!bootstrap.split(',').some((address) => isReached(address.split(':')[0]!))) throw new Error('No broker answers')
    if (site.users.get(login.username) !== login.password) return null
    const admin: ClusterAdmin = {
      brokers: async () =>
        Array.from(site.brokers, ([nodeId, host]) => ({
          nodeId,
          host,
          credentials: isReached(host) ? credentialsOf(site.host(host)) : null,
        })),
      async setPassword(user, password) {
        site.change()
        site.users.set(user, password)
      },
      async removeUser(user) {
        site.change()
        site.users.delete(user)
      },
      async [Symbol.asyncDispose]() {},
    }
    return admin
  }
}

export function rotationOf(site: FakeSite, ports: Partial<RotationPorts> = {}): Rotation {
  return new Rotation(
    { machine: site.operator, signal: new AbortController().signal, connect: connectTo(site), ...ports },
    '/prod',
  )
}

/** Takes the steps as the manual says. */
export async function rotate(
  site: FakeSite,
  steps: readonly Step[],
  { hosts = NAMES, ...options }: StepOptions & { hosts?: readonly string[] } = {},
): Promise<void> {
  for (const step of steps) {
    await rotationOf(site).take(step, options)
    for (const name of step === 4 ? [] : hosts)
      await site.install(name, { allowsDegraded: options.without !== undefined })
    if (step === 3) await site.restart(hosts)
  }
}

/** Returns each connection between these hosts, or from the operator's `admin.properties`, that would fail. */
export function lockouts(site: FakeSite, names: readonly string[]): string[] {
  const admin = settingsIn(site.operator.read('/prod/admin.properties')!)
  const isValid = (jaas: string | undefined) =>
    site.users.get(saslUserIn(jaas)!.username) === saslUserIn(jaas)!.password
  const checks: [string, boolean][] = [['the password of admin', isValid(admin.get('sasl.jaas.config'))]]
  for (const name of names) {
    const host = site.host(name)
    const own = credentialsOf(host)
    checks.push([`the operator to ${name}`, trusts(admin.get('ssl.truststore.certificates')!, own.chain)])
    checks.push([`the credentials of ${name}`, isValid(host.settings.get(BROKER_JAAS))])
    for (const otherName of names) {
      const other = site.host(otherName)
      checks.push([`${name} to the broker on ${otherName}`, trusts(own.trusted, credentialsOf(other).chain)])
      if (other.memberId === null) continue
      const member = other.read('/etc/etcd/broker.pem')!
      checks.push([
        `${name} to etcd on ${otherName}`,
        trusts(own.storeTrusted, member) && trusts(other.etcdCa, own.storeChain),
      ])
      if (host.memberId !== null) checks.push([`etcd on ${name} to ${otherName}`, trusts(host.etcdCa, member)])
    }
  }
  return checks.flatMap(([what, works]) => (works ? [] : [what]))
}
