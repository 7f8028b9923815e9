/** The Secrets, the values and the clients of a release with TLS and SCRAM, on a cluster without cert-manager. */
import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { CertificateAuthority } from '../../support/certificates.ts'
import type { TempDirectory } from '../../support/temp-directory.ts'
import { STEADY_KINDS, SteadyClient, type SteadyKind } from '../hosts/steady-client.ts'
import type { SteadyCredentials } from '../hosts/steady-commands.ts'
import type { GivenNamespace } from './given-namespace.ts'
import { PARTITIONS } from './load.ts'
import { json, THREE_BROKERS } from './release.ts'

export const CLIENT_POD = 'client'

/** Five brokers must fit on two nodes, so the pods only prefer to be apart. */
function apart(component: string): object {
  const labelSelector = { matchLabels: { 'app.kubernetes.io/component': component } }
  const podAffinityTerm = { topologyKey: 'kubernetes.io/hostname', labelSelector }
  return { podAntiAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100, podAffinityTerm }] } }
}

export function valuesFor(image: string): string[] {
  const colon = image.lastIndexOf(':')
  return [
    THREE_BROKERS,
    '--set=onePerNode=false,resources.requests.cpu=100m,storage.size=1Gi,etcd.storage.size=1Gi',
    json('image', { repository: image.slice(0, colon), tag: image.slice(colon + 1) }),
    json('affinity', apart('broker')),
    json('etcd.affinity', apart('etcd')),
    json('tls.secrets', { client: 'client', internal: 'internal', etcd: 'etcd' }),
    json('apply', {
      topics: ['ottla', 'librdkafka'].map((name) => ({ name, partitions: PARTITIONS })),
      users: [{ name: 'shop', passwordSecret: { name: 'shop' } }],
      acls: [{ principal: 'User:shop', allow: 'all', topic: '*', group: '*' }],
    }),
  ]
}

/** The certificates have the names that the manual lists. */
export async function createSecrets(namespace: GivenNamespace): Promise<SteadyCredentials> {
  using authority = await CertificateAuthority.make()
  const read = (path: string) => readFileSync(path, 'utf8')
  const add = (name: string, stringData: object) => namespace.add({ kind: 'Secret', metadata: { name }, stringData })
  const ca = read(authority.cert)
  const roles = {
    client: ['ottla', '*.ottla-broker'],
    internal: ['*.ottla-broker'],
    etcd: [0, 1, 2].map((ordinal) => `ottla-etcd-${ordinal}.ottla-etcd`),
  }
  for (const [role, hosts] of Object.entries(roles)) {
    const { cert, key } = await authority.certify(
      `ottla-${role}`,
      hosts.map((host) => `${host}.${namespace.name}.svc`),
    )
    await add(role, { 'tls.crt': read(cert), 'tls.key': read(key), 'ca.crt': ca })
  }
  const password = randomUUID()
  await add('shop', { password })
  return { ca, mechanism: 'SCRAM-SHA-256', username: 'shop', password }
}

interface ClientOptions {
  readonly image: string
  readonly credentials: SteadyCredentials
  readonly directory: TempDirectory
  /** librdkafka runs on this machine, which must then resolve and reach the cluster's Services. */
  readonly hasLibrdkafka: boolean
}

export async function startClients(namespace: GivenNamespace, options: ClientOptions): Promise<SteadyClient[]> {
  const others = STEADY_KINDS.filter(({ name }) => options.hasLibrdkafka && name === 'librdkafka')
  const credentials = options.directory.write('credentials.json', [JSON.stringify(options.credentials)])
  const fixture = { bootstrap: `ottla.${namespace.name}.svc:9092`, partitions: PARTITIONS, credentials }
  return [await clientPod(namespace, options), ...others].map(
    (kind) => new SteadyClient(kind, { ...fixture, topic: kind.name }),
  )
}

async function clientPod(namespace: GivenNamespace, { image, credentials }: ClientOptions): Promise<SteadyKind> {
  const securityContext = {
    runAsNonRoot: true,
    allowPrivilegeEscalation: false,
    capabilities: { drop: ['ALL'] },
    seccompProfile: { type: 'RuntimeDefault' },
  }
  const env = [{ name: 'CREDENTIALS', value: JSON.stringify(credentials) }]
  const containers = [{ name: 'client', image, command: ['sleep', '7200'], env, securityContext }]
  await namespace.add({
    kind: 'Pod',
    metadata: { name: CLIENT_POD },
    spec: { containers, terminationGracePeriodSeconds: 1 },
  })
  await namespace.kubectl(['wait', '--for=condition=Ready', `pod/${CLIENT_POD}`, '--timeout=5m'])
  const source = readFileSync(new URL('./steady-in-pod.ts', import.meta.url), 'utf8')
  const node = ['node', '--input-type=module-typescript', '--eval', source]
  return {
    name: 'ottla',
    command: ['kubectl', ...namespace.options, 'exec', '--stdin', CLIENT_POD, '--', ...node],
    readsAssigned: false,
  }
}
