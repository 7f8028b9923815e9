/**
 * Sends the same requests to Apache Kafka and Ottla as clients with random ACLs, and fails on a difference:
 * `npm run interop -- oracle-acls [--seed N] [--rounds N]`. Needs Java and, the first time, Maven; see kafka.ts. The
 * scenarios in scenarios/rights.ts deny one permission at a time; this program tests combinations.
 */
import { parseArgs } from 'node:util'
import { type Random, seededRandom } from '@ottla/base'
import {
  ACL_OPERATIONS,
  ACL_PATTERN_TYPES,
  ACL_PERMISSIONS,
  ACL_RESOURCE_TYPES,
  type AclOperationName,
  type AclResourceType,
  type RequestInputOf,
} from '@ottla/protocol'
import { CreateAcls } from '@ottla/protocol/apis/30-create-acls.ts'
import { DeleteAcls } from '@ottla/protocol/apis/31-delete-acls.ts'
import { UnregisterBroker } from '@ottla/protocol/apis/64-unregister-broker.ts'
import { assertAtLeast } from '../../support/least-work.ts'
import { type Difference, differences } from './compare.ts'
import { intendedFor } from './intended-differences.ts'
import { Kafka } from './kafka.ts'
import { Ottla } from './ottla.ts'
import { ELSEWHERE, ELSEWHERE_HOST, runScenario } from './run.ts'
import { call, type Scenario, scenario } from './scenario.ts'
import { ALL_ACLS } from './scenarios/29-acls.ts'
import { versionsOf } from './scenarios/index.ts'
import { TABLE } from './scenarios/rights-table.ts'

type Creation = RequestInputOf<typeof CreateAcls>['creations'][number]

const LOCAL_HOST = '127.0.0.1'
const ENTRIES_MAX = 6
const NAMES = {
  topic: ['@a', '@b', '@new', '*'],
  group: ['@g', '@h', '*'],
  cluster: ['kafka-cluster'],
  transactionalId: ['@t', '@u', '*'],
} as const satisfies { readonly [type in AclResourceType]?: readonly string[] }
const TYPES = Object.keys(NAMES) as (keyof typeof NAMES)[]
const OPERATIONS: Readonly<Record<keyof typeof NAMES, readonly AclOperationName[]>> = {
  topic: ['all', 'read', 'write', 'create', 'delete', 'alter', 'describe', 'describeConfigs', 'alterConfigs'],
  group: ['all', 'read', 'delete', 'describe', 'describeConfigs', 'alterConfigs'],
  cluster: [
    'all',
    'create',
    'clusterAction',
    'describeConfigs',
    'alterConfigs',
    'idempotentWrite',
    'alter',
    'describe',
  ],
  transactionalId: ['all', 'describe', 'write', 'twoPhaseCommit'],
}

/** The differences that do not concern access, by API. */
const HARMLESS: Readonly<Record<string, (difference: Difference) => boolean>> = {
  // docs/reference/protocol-differences.md and packages/broker/differences.md explain these.
  AlterShareGroupOffsets: ({ path, ottla }) => path.endsWith('topicId') && ottla === null,
  DescribeQuorum: ({ path }) => /(leaderEpoch|highWatermark|logEndOffset|Timestamp)$|\.listeners\[/.test(path),
  Fetch: ({ path }) => path.endsWith('nodeEndpoints'),
  Metadata: ({ path, kafka, ottla }) =>
    path.includes('[@new]') &&
    (!path.endsWith('errorCode') || (kafka === 'UNKNOWN_TOPIC_OR_PARTITION' && ottla === 'NONE')),
  // Kafka returns unauthorized topics and subscriptions in the order of a hash set.
  DescribeTopicPartitions: ({ path }) => path.endsWith('topics order'),
  ShareGroupDescribe: ({ path }) => path.includes('subscribedTopicNames['),
}

const pick = <Item>(random: Random, items: readonly Item[]): Item => items[random.below(items.length)]!

function entry(type: AclResourceType, resourceName: string, more: Partial<Creation>): Creation {
  return {
    resourceType: ACL_RESOURCE_TYPES[type],
    resourceName,
    resourcePatternType: ACL_PATTERN_TYPES.literal,
    principal: 'User:*',
    host: ELSEWHERE_HOST,
    operation: ACL_OPERATIONS.all,
    permissionType: ACL_PERMISSIONS.allow,
    ...more,
  }
}

/**
 * The client that connects from the alternate address has all permissions on some resource types, plus or minus a few.
 * Other clients are unrestricted.
 */
function randomEntries(random: Random): Creation[] {
  const everything = (type: AclResourceType, host: string) =>
    entry(type, type === 'cluster' ? 'kafka-cluster' : '*', { host })
  const open = TYPES.filter(() => random.below(2) === 0)
  const single = Array.from({ length: 1 + random.below(ENTRIES_MAX) }, () => {
    const type = pick(random, TYPES)
    const operation = ACL_OPERATIONS[pick(random, OPERATIONS[type])]
    const permissionType = ACL_PERMISSIONS[pick(random, ['allow', 'deny'] as const)]
    return entry(type, pick(random, NAMES[type]), { operation, permissionType })
  })
  return [
    ...TYPES.map((type) => everything(type, LOCAL_HOST)),
    ...open.map((type) => everything(type, ELSEWHERE_HOST)),
    ...single,
  ]
}

function randomScenario(random: Random, name: string): { scenario: Scenario; entries: readonly Creation[] } {
  const rows = TABLE.filter(([, { api }]) => api !== UnregisterBroker)
  const [, request, ...before] = pick(random, rows)
  const entries = randomEntries(random)
  const remoteStep = { ...request, options: { ...request.options, on: ELSEWHERE } }
  const steps = [
    ...before,
    call(CreateAcls, { creations: entries }, { version: 3 }),
    remoteStep,
    call(DeleteAcls, { filters: [ALL_ACLS] }, { version: 3 }),
  ]
  const text = { covers: [], profile: 'guarded', topics: { a: {}, b: {} }, steps } as const
  return { scenario: scenario(request.api, name, text), entries }
}

const { values } = parseArgs({
  options: { seed: { type: 'string', default: '1' }, rounds: { type: 'string', default: '300' } },
})
const random = seededRandom(values.seed)
await using kafka = await Kafka.start('guarded')
await using ottla = await Ottla.start('guarded')
let failures = 0
const rounds = { denied: 0, allowed: 0 }
for (let round = 1; round <= Number(values.rounds); round++) {
  const { scenario: one, entries } = randomScenario(random, `${values.seed} round ${round}`)
  const version = pick(random, versionsOf(one))
  const theirs = await runScenario(one, version, kafka.target)
  const ours = JSON.parse(JSON.stringify(await runScenario(one, version, ottla.target))) as readonly unknown[]
  rounds[JSON.stringify(theirs).includes('AUTHORIZATION_FAILED') ? 'denied' : 'allowed']++
  const found = differences(theirs, ours).filter(
    (difference) =>
      intendedFor({ api: one.api.name, scenario: one.name }, difference) === undefined &&
      !HARMLESS[one.api.name]?.(difference),
  )
  if (found.length === 0) continue
  failures++
  console.log(`round ${round}: ${one.api.name} v${version}`, JSON.stringify({ entries, found }))
}
console.log(`${values.rounds} rounds, ${rounds.denied} with a denial, ${failures} with differences`)
if (failures > 0) process.exitCode = 1
assertAtLeast(Number(values.rounds) / 20, { 'rounds with a denial': rounds.denied, 'rounds without': rounds.allowed })
