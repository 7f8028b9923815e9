/** Decides whether the brokers have taken a step of a rotation. It is pure. README.md has the invariant. */
import { HOST_ID_STEP } from '@ottla/config'
import { allOf, isIssuedBy } from './certificates.ts'
import type { Cluster } from './host-file.ts'

/** What a running broker uses, by its own account. The certificates are PEM. */
export interface Credentials {
  /** The user as whom it authenticates to other brokers. Empty for a release before 2.0. */
  readonly user: string
  readonly chain: string
  readonly trusted: string
  readonly storeChain: string
  readonly storeTrusted: string
}

export interface BrokerState {
  readonly nodeId: number
  readonly host: string
  /** Null if the broker is down, or does not answer. */
  readonly credentials: Credentials | null
}

/** The CAs that are trusted before and after a rotation, in PEM. */
export interface CaChange {
  readonly before: string
  readonly after: string
}

export interface Expectation {
  /** The step that the hosts must have taken. */
  readonly step: 1 | 2 | 3
  readonly listener: CaChange
  /** Null with PostgreSQL. */
  readonly etcd: CaChange | null
  /** The users as whom a broker may authenticate. */
  readonly users: readonly string[]
}

export interface Obstacle {
  readonly host: string
  /** The end of a sentence about the host. Null if one of its brokers does not answer, and no other is behind. */
  readonly problem: string | null
}

/** Returns the hosts that have not taken the step. A registered broker counts even if the directory lacks its host. */
export function obstaclesOf(cluster: Cluster, brokers: readonly BrokerState[], expected: Expectation): Obstacle[] {
  const hostOf = ({ nodeId, host }: BrokerState) =>
    cluster.hosts.find((one) => one.nodeId === nodeId % HOST_ID_STEP)?.name ?? host
  const byHost = Map.groupBy(brokers, hostOf)
  return [...new Set([...cluster.hosts.map(({ name }) => name), ...byHost.keys()])].flatMap((host): Obstacle[] => {
    const all = byHost.get(host)?.map(({ credentials }) => credentials) ?? [null]
    const problem = all.map((one) => one && problemOf(one, expected)).find((one) => one !== null) ?? null
    return problem === null && !all.includes(null) ? [] : [{ host, problem }]
  })
}

function problemOf(own: Credentials, { step, listener, etcd, users }: Expectation): string | null {
  if (own.user === '') return 'runs a release before 2.0. Upgrade it'
  const uses = [
    { ...listener, ...own },
    ...(etcd === null ? [] : [{ ...etcd, chain: own.storeChain, trusted: own.storeTrusted }]),
  ]
  for (const { before, after, chain, trusted } of uses) {
    if (without(after, trusted) !== '') return 'does not trust the new CA. Install its file'
    if (step >= 2 && !isIssuedBy(chain, after)) return 'has no certificate of the new CA. Install its file'
    const old = without(before, after)
    if (step === 3 && without(old, trusted) !== old) return 'still trusts the old CA. Install its file'
  }
  if (users.includes(own.user)) return null
  return step === 3
    ? `still logs in as ${own.user}. Install its file, and restart its brokers`
    : `logs in as ${own.user}, which is a hand edit. Bring that into the directory with "ottla setup update --import"`
}

/** Returns the certificates of `pem` that `other` lacks. */
export function without(pem: string, other: string): string {
  const known = new Set(allOf(other).map(({ fingerprint256 }) => fingerprint256))
  return allOf(pem)
    .filter(({ fingerprint256 }) => !known.has(fingerprint256))
    .join('')
}
