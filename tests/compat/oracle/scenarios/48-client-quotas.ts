/**
 * DescribeClientQuotas (48), AlterClientQuotas (49), and the controller mutation quota. Each scenario removes its
 * quotas.
 */
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import { DescribeClientQuotas } from '@ottla/protocol/apis/48-describe-client-quotas.ts'
import { AlterClientQuotas } from '@ottla/protocol/apis/49-alter-client-quotas.ts'
import { create, grown, remove, removed } from '../requests-of-admins.ts'
import { call, type RequestStep, type Scenario, type StepOptions, scenario } from '../scenario.ts'

type Entity = { readonly [type: string]: string | null }
type Limits = { readonly [name: string]: number | null }
type Component = readonly [entityType: string, matchType: number, match: string | null]

const [EXACT, DEFAULT, SPECIFIED] = [0, 1, 2]
const RATE = { producer_byte_rate: 5000 }

const CHANGES = 'controller_mutation_rate'

/** A null limit removes the quota. */
const alter = (...changes: readonly (readonly [Entity, Limits])[]): RequestStep =>
  call(AlterClientQuotas, () => ({
    entries: changes.map(([entity, limits]) => ({
      entity: Object.entries(entity).map(([entityType, entityName]) => ({ entityType, entityName })),
      ops: Object.entries(limits).map(([key, value]) => ({ key, value: value ?? 0, remove: value === null })),
    })),
    validateOnly: false,
  }))

const describe = (
  components: readonly Component[],
  { strict = false, until }: { strict?: boolean; until?: StepOptions['until'] } = {},
): RequestStep =>
  call(
    DescribeClientQuotas,
    () => ({
      components: components.map(([entityType, matchType, match]) => ({ entityType, matchType, match })),
      strict,
    }),
    until === undefined ? {} : { until },
  )

/** Polls until this many quotas exist, because Kafka applies a change shortly after its response. */
const has = (count: number): StepOptions['until'] =>
  ((reply: { entries: unknown[] | null }) => reply.entries?.length === count) as never

export const CLIENT_QUOTAS: readonly Scenario[] = [
  scenario(DescribeClientQuotas, 'quotas by the names of their entities', {
    covers: ['14.1'],
    steps: [
      alter([{ user: 'a' }, RATE]),
      ...[
        describe([['user', EXACT, 'a']], { until: has(1) }),
        describe([['user', EXACT, 'b']]),
        describe([['user', DEFAULT, null]]),
      ],
      ...[describe([['user', SPECIFIED, null]], { strict: true }), describe([['client-id', SPECIFIED, null]])],
      describe([], { strict: true }),
      ...[describe([['user', EXACT, null]]), describe([['user', SPECIFIED, 'a']]), describe([['', EXACT, 'a']])],
      ...[
        describe([['planet', EXACT, 'a']]),
        describe([
          ['ip', SPECIFIED, null],
          ['user', SPECIFIED, null],
        ]),
      ],
      alter([{ user: 'a' }, { producer_byte_rate: null }]),
      describe([['user', EXACT, 'a']], { until: has(0) }),
    ],
  }),
  scenario(AlterClientQuotas, 'quotas that can be, and cannot', {
    covers: ['14.2'],
    steps: [
      alter([{ 'client-id': null, user: 'a' }, { request_percentage: 12.5 }]),
      alter([
        { 'client-id': null, user: 'a' },
        { request_percentage: null, consumer_byte_rate: null },
      ]),
      ...[alter([{}, RATE]), alter([{ user: '' }, RATE]), alter([{ planet: 'a' }, RATE])],
      ...[alter([{ user: 'a' }, { speed: 1 }]), alter([{ user: 'a' }, { producer_byte_rate: 0 }])],
      ...[alter([{ user: 'a' }, { producer_byte_rate: 1.5 }]), alter([{ user: 'a', ip: '127.0.0.1' }, RATE])],
      alter([{ ip: '127.0.0.1' }, RATE]),
      alter(),
    ],
  }),
  scenario(AlterClientQuotas, 'quotas of addresses, and quotas for changes', {
    covers: ['14.2'],
    steps: [
      alter([{ ip: '10.0.0.1' }, { connection_creation_rate: 5 }]),
      alter([{ ip: null }, { connection_creation_rate: 2 ** 31 - 1 }]),
      describe([['ip', EXACT, '10.0.0.1']], { until: has(1) }),
      describe([['ip', DEFAULT, null]], { until: has(1) }),
      alter([{ ip: '10.0.0.1' }, { connection_creation_rate: null }]),
      alter([{ ip: null }, { connection_creation_rate: null }]),
      ...[alter([{ ip: '10.0.0.1' }, { connection_creation_rate: 0.5 }]), alter([{ ip: '::1' }, { [CHANGES]: 1 }])],
      ...[
        alter([{ ip: '::1' }, { connection_creation_rate: 2 ** 31 }]),
        alter([{ user: 'a' }, { connection_creation_rate: 1 }]),
      ],
      ...[alter([{ user: 'a' }, { [CHANGES]: 0 }]), alter([{ user: 'a' }, { [CHANGES]: 0.5 }])],
      alter([{ user: 'a' }, { [CHANGES]: null }]),
    ],
  }),
  ...[5, 7].map((version) => beyondQuota(version, `changer-${version}`)),
]

/** The broker mutes a throttled connection, so each request uses its own connection. Usage is shared by client id. */
function beyondQuota(version: number, clientId: string): Scenario {
  const entity = { 'client-id': clientId }
  const fixed = (step: RequestStep): RequestStep => ({ ...step, options: { ...step.options, version: 1 } })
  const changing = (on: string, step: RequestStep, more: StepOptions = {}): RequestStep => ({
    ...step,
    options: { ...step.options, on, clientId, ...more },
  })
  const isStrict = version > 5
  return scenario(CreateTopics, `beyond the quota for changes, version ${version}`, {
    covers: ['14.6'],
    versions: [version, version],
    topics: { d: {} },
    steps: [
      fixed(alter([entity, { [CHANGES]: 5 }])),
      fixed(describe([['client-id', EXACT, clientId]], { until: has(1) })),
      changing('create', create([{ name: '@a', numPartitions: 200 }], { validateOnly: true })),
      changing('create more', create([{ name: '@b' }, { name: '@c', numPartitions: 0 }, { name: '@d' }])),
      changing('grow wrongly', grown('@d', 1), { version: isStrict ? 3 : 1 }),
      changing('grow', grown('@d', 2), { version: isStrict ? 3 : 1 }),
      changing('delete', remove(['@d']), { version: isStrict ? 5 : 4 }),
      fixed(alter([entity, { [CHANGES]: null }])),
      fixed(describe([['client-id', EXACT, clientId]], { until: has(0) })),
      removed(['@b', '@d']),
    ],
  })
}
