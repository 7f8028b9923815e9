/**
 * Contract tests for the guarantees that every metadata store must provide. Each implementation's test file runs them.
 */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { ChangeSet, Lease, MetadataStore, WatchEvent } from '../store/metadata-store.ts'

export interface StoreFixture {
  /** Opens a new, empty store that retains this many revisions. */
  open(options?: { historyRevisionsMax?: number }): Promise<MetadataStore>
  /** Reopens the store's data, as a new process would after a crash. */
  reopenAfterCrash(store: MetadataStore): Promise<MetadataStore>
  /** Applies the next commit, but drops its response. Present only if the store can lose responses. */
  loseNextResponse?(store: MetadataStore): Promise<void>
  /** Expires the lease, as if its holder had stopped renewing it. Present only if the store's leases can expire. */
  endLease?(store: MetadataStore, lease: Lease): Promise<void>
  /**
   * The TTL of each lease. A store that runs in real time needs one that a busy machine does not reach. Default: 1000.
   */
  readonly leaseTtlMs?: number
  /** Waits briefly for asynchronous effects. */
  settle?(): Promise<void>
}

const put = (key: string, value: string): ChangeSet => ({ ifRevision: [], puts: [{ key, value }], deletes: [] })

async function committed(store: MetadataStore, changes: ChangeSet & { lease?: Lease }): Promise<number> {
  const outcome = await store.commit(changes)
  assert.equal(outcome.type, 'committed')
  return outcome.type === 'committed' ? outcome.revision : 0
}

async function take(store: MetadataStore, after: number, count: number): Promise<WatchEvent[]> {
  const stop = new AbortController()
  const events: WatchEvent[] = []
  for await (const event of store.watch(after, { signal: stop.signal })) {
    events.push(event)
    if (events.length === count) break
  }
  return events
}

/** The maximum number of polls before a wait fails. */
const POLLS_MAX = 1000

async function until(isThere: () => boolean | Promise<boolean>, settle: StoreFixture['settle']): Promise<void> {
  for (let polls = 0; !(await isThere()); polls++) {
    assert.ok(polls < POLLS_MAX, 'the condition was never met')
    await settle?.()
  }
}

export function storeContract(name: string, fixture: StoreFixture): void {
  const { leaseTtlMs = 1000 } = fixture
  describe(`${name} satisfies the metadata store contract`, () => {
    it('reads committed entries by prefix, in key order', async () => {
      await using store = await fixture.open()
      const first = await committed(store, put('b/2', 'two'))
      const second = await committed(store, {
        ifRevision: [],
        puts: [
          { key: 'b/1', value: 'one ✓' },
          { key: 'c', value: '' },
        ],
        deletes: [],
      })
      assert.deepEqual(await store.read('b/'), {
        revision: second,
        entries: [
          { key: 'b/1', value: 'one ✓', revision: second },
          { key: 'b/2', value: 'two', revision: first },
        ],
      })
    })

    it('increments the revision on each commit', async () => {
      await using store = await fixture.open()
      const first = await committed(store, put('a', '1'))
      assert.equal(await committed(store, put('b', '1')), first + 1)
      assert.equal((await store.read('')).revision, first + 1)
    })

    it('rejects a commit whose compare fails, and changes nothing', async () => {
      await using store = await fixture.open()
      const revision = await committed(store, put('a', '1'))
      const stale = {
        ifRevision: [{ key: 'a', revision: revision - 1 }],
        puts: [{ key: 'a', value: '2' }],
        deletes: ['b'],
      }
      assert.deepEqual(await store.commit(stale), { type: 'conflict' })
      assert.deepEqual(await store.commit({ ...put('z', '1'), ifRevision: [{ key: 'a', revision: 0 }] }), {
        type: 'conflict',
      })
      assert.deepEqual(await store.read(''), { revision, entries: [{ key: 'a', value: '1', revision }] })
    })

    it('treats a comparison with revision 0 as “key does not exist”, even after the key was deleted', async () => {
      await using store = await fixture.open()
      const create = { ...put('a', '1'), ifRevision: [{ key: 'a', revision: 0 }] }
      await committed(store, create)
      await committed(store, { ifRevision: [], puts: [], deletes: ['a', 'never there'] })
      await committed(store, create)
    })

    it('delivers every revision to a watch, complete and in order, whether committed before or after the watch began', async () => {
      await using store = await fixture.open()
      const start = (await store.read('')).revision
      await committed(store, put('a', '1'))
      const events = take(store, start, 3)
      await committed(store, { ifRevision: [], puts: [{ key: 'b', value: '2' }], deletes: ['a'] })
      await committed(store, { ifRevision: [], puts: [], deletes: ['nothing'] })
      assert.deepEqual(await events, [
        { type: 'revision', revision: start + 1, changes: [{ key: 'a', value: '1', revision: start + 1 }] },
        {
          type: 'revision',
          revision: start + 2,
          changes: [
            { key: 'b', value: '2', revision: start + 2 },
            { key: 'a', value: null, revision: start + 2 },
          ],
        },
        { type: 'revision', revision: start + 3, changes: [] },
      ])
    })

    it('resumes a watch from any retained revision', async () => {
      await using store = await fixture.open()
      const first = await committed(store, put('a', '1'))
      await committed(store, put('a', '2'))
      const [event] = await take(store, first, 1)
      assert.equal(event?.type === 'revision' && event.changes[0]?.value, '2')
    })

    it('ends a watch with a compacted event when its start revision is no longer retained', async () => {
      await using store = await fixture.open({ historyRevisionsMax: 2 })
      const start = (await store.read('')).revision
      for (const value of ['1', '2', '3']) await committed(store, put('a', value))
      assert.deepEqual(await take(store, start, 9), [{ type: 'compacted' }])
      assert.equal((await take(store, start + 1, 2)).length, 2)
    })

    it('ends a watch when its signal aborts and when the store is disposed', async () => {
      const store = await fixture.open()
      const { revision } = await store.read('')
      const stop = new AbortController()
      const aborted = Array.fromAsync(store.watch(revision, { signal: stop.signal }))
      const disposed = Array.fromAsync(store.watch(revision, { signal: new AbortController().signal }))
      stop.abort()
      assert.deepEqual(await aborted, [])
      await store[Symbol.asyncDispose]()
      assert.deepEqual(await disposed, [])
    })

    it('deletes the keys of a released lease in a separate revision', async () => {
      await using store = await fixture.open()
      const lease = await store.lease(leaseTtlMs)
      await committed(store, put('stays', '1'))
      const revision = await committed(store, { ...put('goes', '1'), lease })
      await lease.release()
      await lease.release()
      assert.equal(lease.lost.aborted, true)
      const [event] = await take(store, revision, 1)
      const changes = [{ key: 'goes', value: null, revision: revision + 1 }]
      assert.deepEqual(event, { type: 'revision', revision: revision + 1, changes })
    })

    it('detaches a key from its lease when the key is written without a lease', async () => {
      await using store = await fixture.open()
      const lease = await store.lease(leaseTtlMs)
      await committed(store, { ...put('a', '1'), lease })
      await committed(store, put('a', '2'))
      await lease.release()
      assert.equal((await store.read('a')).entries.length, 1)
    })

    it('attaches a key to the lease of its latest write', async () => {
      await using store = await fixture.open()
      const [first, second] = [await store.lease(leaseTtlMs), await store.lease(leaseTtlMs)]
      const keys = async () => (await store.read('')).entries.map(({ key }) => key)
      await committed(store, put('adopted', '1'))
      for (const key of ['moved', 'stayed']) await committed(store, { ...put(key, '1'), lease: first })
      for (const key of ['adopted', 'moved']) await committed(store, { ...put(key, '2'), lease: second })
      await first.release()
      assert.deepEqual(await keys(), ['adopted', 'moved'])
      await second.release()
      assert.deepEqual(await keys(), [])
    })

    it('commits only if every comparison holds', async () => {
      await using store = await fixture.open()
      const compares = [
        { key: 'a', revision: await committed(store, put('a', '1')) },
        { key: 'b', revision: await committed(store, put('b', '1')) },
        { key: 'absent', revision: 0 },
      ]
      for (const [index, { key, revision }] of compares.entries()) {
        const ifRevision = compares.with(index, { key, revision: revision + 1 })
        assert.deepEqual(await store.commit({ ...put('c', '1'), ifRevision }), { type: 'conflict' })
      }
      await committed(store, { ...put('c', '1'), ifRevision: compares })
    })

    it('rejects commits with a lease that is no longer live', async () => {
      await using store = await fixture.open()
      const lease = await store.lease(leaseTtlMs)
      await lease.release()
      assert.deepEqual(await store.commit({ ...put('a', '1'), lease }), { type: 'conflict' })
    })

    it('rejects delete-only commits with a lease that is no longer live', async () => {
      await using store = await fixture.open()
      const lease = await store.lease(leaseTtlMs)
      await committed(store, put('a', '1'))
      await lease.release()
      assert.deepEqual(await store.commit({ ifRevision: [], puts: [], deletes: ['a'], lease }), { type: 'conflict' })
      assert.equal((await store.read('a')).entries.length, 1)
    })

    it('isLive returns false as soon as the lease is released', async () => {
      await using store = await fixture.open()
      const lease = await store.lease(leaseTtlMs)
      assert.equal(lease.isLive(), true)
      await lease.release()
      assert.equal(lease.isLive(), false)
    })

    it('assigns strictly increasing epochs to leases', async () => {
      await using store = await fixture.open()
      await using first = await store.lease(leaseTtlMs)
      await using second = await store.lease(leaseTtlMs)
      await committed(store, put('a', '1'))
      await using third = await store.lease(leaseTtlMs)
      assert.ok(first.epoch < second.epoch && second.epoch < third.epoch)
    })

    it('returns a consistent snapshot for a read that spans multiple pages', async () => {
      await using store = await fixture.open()
      const keys = Array.from({ length: 1100 }, (_, i) => `many/${String(i).padStart(4, '0')}`)
      for (let i = 0; i < keys.length; i += 100) {
        const puts = keys.slice(i, i + 100).map((key) => ({ key, value: 'x'.repeat(100) }))
        await committed(store, { ifRevision: [], puts, deletes: [] })
      }
      const reading = store.read('many/')
      const writing = store.commit({ ifRevision: [], puts: [{ key: keys.at(-1)!, value: 'new' }], deletes: [keys[0]!] })
      const { revision, entries } = await reading
      const isBefore = entries[0]?.key === keys[0]
      assert.deepEqual(
        entries.map(({ key }) => key),
        isBefore ? keys : keys.slice(1),
      )
      assert.equal(entries.at(-1)?.value === 'new', !isBefore, 'the read sees either both changes or neither')
      assert.ok(entries.every((entry) => entry.revision <= revision))
      await writing
    })

    it('accepts 128 operations, but rejects 129 operations, duplicate keys, reserved keys and commits over 1 MB', async () => {
      await using store = await fixture.open()
      const puts = Array.from({ length: 128 }, (_, i) => ({ key: `k${i}`, value: '' }))
      await committed(store, { ifRevision: [], puts, deletes: [] })
      await committed(store, { ifRevision: [], puts: [], deletes: puts.slice(1).map(({ key }) => key) })
      const rejected: readonly (readonly [ChangeSet, RegExp])[] = [
        [{ ifRevision: [], puts, deletes: ['more'] }, /too many operations/],
        [{ ifRevision: [], puts: [], deletes: puts.map(({ key }) => key) }, /too many operations/],
        [{ ...put('a', '1'), deletes: ['a'] }, /a key twice/],
        [put('~own', '1'), /sort before "~"/],
        [put('', '1'), /must be non-empty/],
        [put('a', 'x'.repeat(1024 * 1024)), /too many bytes/],
      ]
      for (const [changes, expected] of rejected) await assert.rejects(store.commit(changes), expected)
    })

    it('stores a document of nearly a megabyte', async () => {
      await using store = await fixture.open()
      const value = 'x'.repeat(1024 * 1024 - 3)
      const start = await committed(store, put('a', '1'))
      await committed(store, put('big', value))
      assert.equal((await store.read('big')).entries[0]?.value, value)
      const [event] = await take(store, start, 1)
      assert.equal(event?.type === 'revision' && event.changes[0]?.value, value)
    })

    it('compacts its history without errors, and retains all entries', async () => {
      await using store = await fixture.open()
      const first = await committed(store, put('a', '1'))
      const last = await committed(store, put('b', '1'))
      await store.compact(first)
      await store.compact(first)
      assert.equal((await store.read('')).entries.length, 2)
      assert.equal((await take(store, first, 1))[0]?.type, 'revision')
      assert.equal((await store.read('')).revision, last)
    })

    const { loseNextResponse, endLease, settle } = fixture
    // An embedded store loses no response, and its leases last as long as it does.
    if (loseNextResponse !== undefined)
      it('reports an unknown outcome for an applied commit whose response is lost', async () => {
        await using store = await fixture.open()
        const before = await committed(store, put('a', '1'))
        await loseNextResponse(store)
        const change = { ...put('a', '2'), ifRevision: [{ key: 'a', revision: before }] }
        assert.deepEqual(await store.commit(change), { type: 'unknown' })
        await until(async () => (await store.read('a')).entries[0]?.value === '2', settle)
        assert.deepEqual(await store.commit(change), { type: 'conflict' }, 'the same change is not applied twice')
      })

    if (endLease !== undefined)
      it('signals the loss of an expired lease only after its keys have been deleted', async () => {
        await using store = await fixture.open()
        const lease = await store.lease(leaseTtlMs)
        await committed(store, { ...put('goes', '1'), lease })
        await endLease(store, lease)
        await until(() => lease.lost.aborted, settle)
        assert.equal(lease.isLive(), false)
        assert.equal((await store.read('goes')).entries.length, 0)
        assert.deepEqual(await store.commit({ ...put('a', '1'), lease }), { type: 'conflict' })
      })

    it('retains commits across a crash, and drops the leases of the crashed process', async () => {
      const store = await fixture.open()
      const lease = await store.lease(leaseTtlMs)
      await committed(store, put('stays', '1'))
      const revision = await committed(store, { ...put('goes', '1'), lease })
      await using reopened = await fixture.reopenAfterCrash(store)
      const { entries, revision: after } = await reopened.read('')
      assert.deepEqual(
        entries.map(({ key }) => key),
        ['stays'],
      )
      assert.equal(after, revision + 1)
      assert.ok((await reopened.lease(leaseTtlMs)).epoch > lease.epoch, 'a lease epoch is never reused')
    })

    it('releases its leases on disposal, and disposal is idempotent', async () => {
      const store = await fixture.open()
      const lease = await store.lease(leaseTtlMs)
      await store[Symbol.asyncDispose]()
      await store[Symbol.asyncDispose]()
      assert.equal(lease.lost.aborted, true)
    })
  })
}
