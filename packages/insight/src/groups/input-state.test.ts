import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inputStateOf } from './input-state.ts'

interface Case {
  /** The assignor of a stable group. Without one, the group is stopped. */
  readonly assignor?: string
  readonly type?: 'classic' | 'consumer'
  /** The topics of each member. Null stands for a subscription that cannot be read. */
  readonly members?: readonly (readonly string[] | null)[]
  /** The topics beside the input, which has three partitions. Null if they cannot be listed. */
  readonly topics?: Readonly<Record<string, number>> | null
  readonly mayOmit?: boolean
  readonly offsets?: readonly [offset: number, metadata: string][]
}

/** Returns the kind of the group `app`, and whether it keeps state for the partitions of `in`. */
async function stateOf(given: Case): Promise<string> {
  const { assignor, type = 'classic', members = [['in']], topics = {}, mayOmit = false, offsets = [[5, '']] } = given
  const described = members.map((names) => ({ subscription: names && { topics: names } }))
  const reader = {
    listing: { groupId: 'app', protocolType: 'consumer', type },
    description: assignor === undefined ? null : { state: 'Stable', error: null, assignor, members: described },
    offsets: offsets.map(([offset, metadata]) => ({ offset, metadata })),
  }
  const list = async () => {
    if (topics === null) throw new Error('No broker responds')
    const all = Object.entries({ other: 1, in: 3, ...topics })
    return { listed: all.map(([name, length]) => ({ name, partitions: { length } })), mayOmit }
  }
  const { kind, keepsState } = await inputStateOf(null as never, reader as never, {
    topic: 'in',
    topics: list as never,
  })
  return `${kind} ${keepsState}`
}

const STATE = { 'app-totals-changelog': 3 }
const CASES: [rule: string, given: Case, state: string][] = [
  [
    'a running consumer keeps no state, whatever the topics are called',
    { assignor: 'range', topics: STATE },
    'consumer false',
  ],
  ['nor does a stopped group of the consumer protocol', { type: 'consumer', topics: STATE }, 'consumer false'],
  ['a stopped group with a changelog of the same count may', { topics: STATE }, 'consumer null'],
  ['so may one with such a repartition topic', { topics: { 'app-by-key-repartition': 3 } }, 'consumer null'],
  ['so may any stopped group while the topics are unknown', { topics: null }, 'consumer null'],
  [
    'a changelog of another count does not depend on the input',
    { topics: { 'app-totals-changelog': 4 } },
    'consumer false',
  ],
  [
    'similar names are no internal topics of the group',
    { topics: { 'apple-totals-changelog': 3, 'app-changelog-copy': 3, 'app-orders': 3 } },
    'consumer false',
  ],
  ['offsets with metadata matter only if topics are hidden', { offsets: [[5, 'time']] }, 'consumer false'],
  [
    'hidden topics may be those of a group that commits metadata',
    {
      mayOmit: true,
      offsets: [
        [5, ''],
        [0, 'time'],
      ],
    },
    'consumer null',
  ],
  [
    'a stored start is no such metadata',
    {
      mayOmit: true,
      offsets: [
        [5, ''],
        [-1, 'start'],
      ],
    },
    'consumer false',
  ],
  ['Kafka Streams without internal topics keeps no state', { assignor: 'stream' }, 'streams false'],
  ['its internal topics may be hidden', { assignor: 'stream', mayOmit: true }, 'streams null'],
  [
    'its only input feeds its changelog',
    { assignor: 'stream', topics: STATE, members: [['in'], ['in']] },
    'streams true',
  ],
  ['one of two inputs may', { assignor: 'stream', topics: STATE, members: [['in'], ['in', 'other']] }, 'streams null'],
  [
    'so may the input of an unreadable subscription',
    { assignor: 'stream', topics: STATE, members: [null] },
    'streams null',
  ],
]

for (const [rule, given, state] of CASES) test(rule, async () => assert.equal(await stateOf(given), state))
