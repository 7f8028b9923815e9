/**
 * Lets several clients of one empty store commit, read and watch at once. Then replays the commits on the memory store
 * in the order of their revisions, and checks each result against it.
 */
import assert from 'node:assert/strict'
import { seededRandom } from '@ottla/base'
import type { ChangeSet, CommitOutcome, MetadataStore, Snapshot, WatchEvent } from '@ottla/metadata'
import { MemoryStore } from '@ottla/metadata/memory'

const ROUNDS = 40
const LONG = 'long/'.repeat(1000)
/** A collation would order these differently than their bytes, and the long ones exceed an index entry. */
const KEYS = ['a', 'B', 'a/b', 'a-b', 'a/é', "a/'\\%_", 'a/\0', `${LONG}1`, `${LONG}2`]
const PREFIXES = ['', '', 'a', 'a/', LONG, `${LONG}2`]

/**
 * `floor` is the highest revision that any client had seen when the call began, and `ceiling` the highest that may
 * exist at its end.
 */
interface Call {
  readonly floor: number
  readonly ceiling: number
}

export async function checkConcurrentHistory(stores: readonly MetadataStore[]): Promise<void> {
  const commits: (Call & { changes: ChangeSet; outcome: CommitOutcome })[] = []
  const reads: (Call & { prefix: string; snapshot: Snapshot })[] = []
  let seen = 0
  let unrefused = 0
  const work = async (store: MetadataStore, seed: number): Promise<void> => {
    const random = seededRandom(seed)
    const pick = (list: readonly string[]): string => list[random.below(list.length)]!
    for (let round = 0; round < ROUNDS; round++) {
      const prefix = pick(PREFIXES)
      let floor = seen
      const snapshot = await store.read(prefix)
      reads.push({ prefix, snapshot, floor, ceiling: unrefused })
      floor = seen = Math.max(seen, snapshot.revision)
      const [key, other] = [pick(KEYS), pick(KEYS)]
      const revision = snapshot.entries.find((entry) => entry.key === key)?.revision ?? 0
      const puts = [{ key, value: `${seed}/${round} ✓\0` }]
      const changes = { ifRevision: [{ key, revision }], puts, deletes: other === key ? [] : [other] }
      unrefused++
      const outcome = await store.commit(changes)
      if (outcome.type === 'committed') seen = Math.max(seen, outcome.revision)
      else unrefused--
      commits.push({ changes, outcome, floor, ceiling: unrefused })
    }
  }
  const watching = stores.map(untilEnd)
  await Promise.all([...stores, ...stores].map(work))
  const end = { ifRevision: [], puts: [{ key: 'end', value: '' }], deletes: [] }
  commits.push({ changes: end, outcome: await stores[0]!.commit(end), floor: seen, ceiling: seen + 1 })

  await using model = new MemoryStore()
  const states = [await model.read('')]
  const applied = commits.flatMap(({ outcome, ...call }) =>
    outcome.type === 'committed' ? [{ ...call, outcome }] : [],
  )
  for (const { changes, outcome, floor } of applied.toSorted((a, b) => a.outcome.revision - b.outcome.revision)) {
    assert.deepEqual(outcome, await model.commit(changes))
    assert.ok(outcome.revision > floor)
    states.push(await model.read(''))
  }
  const refused = commits.filter(({ outcome }) => outcome.type !== 'committed')
  assert.ok(refused.length > ROUNDS / 2 && applied.length > ROUNDS, 'the history has both outcomes')
  for (const { changes, outcome, floor, ceiling } of refused) {
    assert.equal(outcome.type, 'conflict')
    const { key, revision } = changes.ifRevision[0]!
    const differs = ({ entries }: Snapshot) => (entries.find((entry) => entry.key === key)?.revision ?? 0) !== revision
    assert.ok(states.slice(floor, ceiling + 1).some(differs), 'a conflict has a cause during its call')
  }
  for (const { prefix, snapshot, floor, ceiling } of reads) {
    assert.ok(floor <= snapshot.revision && snapshot.revision <= ceiling, 'a read includes each completed commit')
    const expected = states[snapshot.revision]!.entries.filter(({ key }) => key.startsWith(prefix))
    assert.deepEqual(snapshot.entries, expected)
  }
  const expected = await untilEnd(model)
  for (const events of await Promise.all(watching)) assert.deepEqual(events, expected)
}

async function untilEnd(store: MetadataStore): Promise<WatchEvent[]> {
  const events: WatchEvent[] = []
  for await (const event of store.watch(0, { signal: new AbortController().signal })) {
    events.push(event)
    if (event.type === 'revision' && event.changes[0]?.key === 'end') break
  }
  return events
}
