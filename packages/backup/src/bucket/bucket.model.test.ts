/**
 * Up to three runs share a bucket, and proceed one request at a time. A request may fail, lose its response, or arrive
 * much later. A run may be killed, or pause for a day. Listings have short pages, and the machines' clocks differ.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { crc32 } from 'node:zlib'
import { bytesSource, type ObjectStore, ObjectStoreError, readWhole } from '@ottla/base/objects'
import { IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { eachWalk, type Walk } from '@ottla/base/testing/walk.ts'
import { overriding } from '../overriding.ts'
import { copyLogs, HOUR_MS, MemoryBucket, segmentsOf } from '../testing/memory-buckets.ts'

const FOREIGN = ['manifests/notes', 'notes.txt', 'runs/old', 'segments/1970-01-01T00-00-00Z/notes.log']
const PAGE_LENGTH = 8

type Outcome = 'succeeds' | 'fails' | 'loses its response' | 'arrives late'

interface Run {
  readonly name: string
  readonly requests: { readonly text: string; readonly decide: (outcome: Outcome) => void }[]
}

async function shareBucket(walk: Walk): Promise<void> {
  const bucket = new MemoryBucket()
  const { store } = bucket
  for (const key of FOREIGN) await store.put(key, bytesSource(Buffer.from(key)))
  const log = { startOffset: 0, endOffset: 1 }
  const keep = 1 + walk.random.below(2)
  const runs = new Set<Run>()
  const late: (() => Promise<unknown>)[] = []
  const published = new Map<string, string>()
  const errors: Error[] = []
  let count = 0

  const storeOf = (run: Run): ObjectStore => {
    const send = async <Result>(text: string, apply: () => Promise<Result>, onUnknownOutcome?: () => void) => {
      const outcome = await new Promise<Outcome>((decide) => run.requests.push({ text, decide }))
      if (outcome === 'succeeds') return await apply()
      if (outcome === 'loses its response') await apply().catch(() => {})
      if (outcome === 'arrives late') late.push(apply)
      onUnknownOutcome?.()
      throw new ObjectStoreError('No response', 'unavailable')
    }
    return overriding<ObjectStore>(store, {
      async put(key, source, { onlyIfAbsent = false, onUnknownOutcome } = {}) {
        const content = bytesSource(await readWhole(source))
        return await send(`put ${key}`, () => store.put(key, content, { onlyIfAbsent }), onUnknownOutcome)
      },
      get: (key, range) => send(`get ${key}`, () => store.get(key, range)),
      delete: (keys) => send(`delete ${keys}`, () => store.delete(keys)),
      list: (prefix, options) =>
        send(`list ${prefix}`, async () => (await store.list(prefix, options)).slice(0, PAGE_LENGTH)),
    })
  }
  const start = async () => {
    if (runs.size >= 3) return false
    const run: Run = { name: `run ${count++}`, requests: [] }
    runs.add(run)
    log.endOffset++
    if (walk.oneIn(3, 'old records expire')) log.startOffset = log.endOffset - 1
    const options = { nowMs: Math.max(0, bucket.nowMs - walk.random.below(2) * HOUR_MS), full: walk.oneIn(3, '--full') }
    void copyLogs(bucket.open({ store: storeOf(run) }), { ...log }, options)
      .then(async ({ backup, prune }) => {
        assert.equal(published.get(backup.id) ?? JSON.stringify(backup), JSON.stringify(backup))
        published.set(backup.id, JSON.stringify(backup))
        await prune(keep)
      })
      .catch((error: Error) => void (/Another run has ended|No response/.test(error.message) || errors.push(error)))
      .finally(() => runs.delete(run))
    return await nextTurn()
  }
  const check = async () => {
    assert.deepEqual(errors, [])
    const backups = await bucket.backups()
    for (const backup of backups) {
      for (const { key, crc32: checksum } of segmentsOf(backup)) assert.equal(crc32(await bucket.get(key!)), checksum)
      assert.equal(published.get(backup.id) ?? JSON.stringify(backup), JSON.stringify(backup))
      published.set(backup.id, JSON.stringify(backup))
    }
    const ids = backups.map(({ id }) => id)
    for (const id of [...published.keys()].sort().slice(-keep)) assert.ok(ids.includes(id), `${id} must be kept`)
  }
  /** Lets a run send requests, until the next one matches. */
  const proceed = async (run: Run, { until = /$./, countMax = 1000, outcome = 'succeeds' as Outcome } = {}) => {
    for (let sent = 0; sent < countMax && runs.has(run) && !until.test(run.requests[0]!.text); sent++) {
      const { text, decide } = run.requests.shift()!
      decide(outcome)
      await nextTurn()
      if (/^(put manifests|delete)/.test(text)) await check()
    }
  }
  const withRun = (step: (run: Run) => unknown) => () => runs.size > 0 && step(walk.pick([...runs]))
  const pickStop = () => walk.pick([/put manifests/, /put manifests/, /put runs/, /put seg/, /list runs/, /delete/])
  const runAlone = async () => {
    if ((await start()) !== false) await proceed([...runs].at(-1)!)
  }
  await walk.take(
    40,
    {
      'a run starts': [3, start],
      'a whole run': [3, runAlone],
      'a run goes on': [3, withRun((run) => proceed(run, { countMax: 1 + walk.random.below(12) }))],
      'a run reaches a request': [4, withRun((run) => proceed(run, { until: pickStop() }))],
      'a run ends': [2, withRun((run) => proceed(run))],
      'a request': [
        4,
        withRun((run) => {
          const outcome = walk.pick(['fails', 'loses its response', 'arrives late', 'arrives late'])
          return proceed(run, { countMax: walk.oneIn(8, 'with all its retries') ? 10 : 1, outcome })
        }),
      ],
      'a late request arrives': () =>
        late.length > 0 && late.splice(walk.random.below(late.length), 1)[0]!().catch(() => {}),
      'a run publishes while another one is about to remove': [
        2,
        async () => {
          if (runs.size > 1) return false
          for (const _ of [1, 2]) await start()
          const [one, other] = [...runs].slice(-2) as [Run, Run]
          await proceed(one, { until: /put manifests/ })
          await proceed(other, { until: /list runs/ })
          await proceed(other, { countMax: walk.random.below(8) })
          await proceed(one, { until: /list runs/ })
          return await proceed(other)
        },
      ],
      'a run is killed': withRun((run) => runs.delete(run)),
      'a day passes': [2, () => (bucket.nowMs += 24 * HOUR_MS)],
    },
    check,
  )

  for (const run of runs) await proceed(run)
  bucket.nowMs += 24 * HOUR_MS
  for (let run = 0; run < keep; run++) await runAlone()
  for (const apply of late) await apply().then(check, () => {})
  bucket.nowMs += 24 * HOUR_MS
  await runAlone()
  const backups = await bucket.backups()
  assert.equal(backups.length, keep)
  const needed = backups.flatMap(segmentsOf).map(({ key }) => key)
  assert.deepEqual(new Set(await bucket.keys('segments/')), new Set([...needed, FOREIGN.at(-1)]))
  for (const key of FOREIGN) assert.equal(`${await bucket.get(key)}`, key)
}

test('a listed backup stays whole, whatever other runs do, and --keep frees all else in the end', async () => {
  await eachWalk({ file: import.meta.url, count: IS_NIGHTLY ? 3000 : 40 }, shareBucket)
})
