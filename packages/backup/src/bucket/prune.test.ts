import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { bytesSource } from '@ottla/base/objects'
import { type Backup, encodeManifest } from '../manifest.ts'
import { copyLogs, HOUR_MS, MemoryBucket } from '../testing/memory-buckets.ts'
import { TOMBSTONE } from './objects.ts'
import { pruneBucket } from './prune.ts'

const idOf = (digit: string): string => `1970-01-01T00-00-0${digit}Z`
const segmentOf = (digit: string): string => `segments/${idOf(digit)}/0-a-0.log`

/**
 * `s1` is a segment of the run 1, `r1` its marker, and `t1` its tombstone. `m2:12` is a manifest that names `s1` and
 * `s2`. With `p`, it is partial, with `o` of another cluster, and `x1` is damaged. `+6` lets six hours pass.
 */
async function after(objects: string, keep: number): Promise<string> {
  const { backup } = await copyLogs(new MemoryBucket().open(), { startOffset: 0, endOffset: 1 })
  const topic = backup.topics[0]!
  const partition = topic.partitions[0]!
  const kinds: Record<string, Partial<Backup>> = { p: { groupDamage: ['Planted'] }, o: { clusterId: 'other' } }
  const bucket = new MemoryBucket()
  const written = new Map<string, string>()
  for (const word of objects.split(' ')) {
    const [kind, digit, , ...named] = word as unknown as [string, string, string, ...string[]]
    if (kind === '+') {
      bucket.nowMs += Number(digit) * HOUR_MS
      continue
    }
    const segments = named.map((one) => ({ ...partition.segments[0]!, key: segmentOf(one) }))
    const topics = [{ ...topic, partitions: [{ ...partition, segments }] }]
    const manifest = gzipSync(encodeManifest({ ...backup, ...kinds[kind], id: idOf(digit), topics }))
    const key = kind === 's' ? segmentOf(digit) : `${kind === 'r' ? 'runs' : 'manifests'}/${idOf(digit)}`
    await bucket.store.put(key, bytesSource(named.length > 0 ? manifest : kind === 't' ? TOMBSTONE : Buffer.from(word)))
    written.set(key, word.slice(0, 2))
  }
  await pruneBucket(bucket.open(), { keep, endedId: null })
  const nameOf = async (key: string) =>
    (await bucket.get(key)).equals(TOMBSTONE) ? `t${key.at(-2)}` : written.get(key)
  return (await Array.fromAsync(await bucket.keys(), nameOf)).join(' ')
}

for (const [name, objects, keep, left] of [
  ['removes an old backup and its own segment', 's1 m1:1 s2 m2:2', 1, 'm2 s2'],
  ['keeps as many backups as it is asked to', 's1 m1:1 s2 m2:2 s3 m3:3', 2, 'm2 m3 s2 s3'],
  ['keeps a segment that a remaining backup shares', 's1 m1:1 s2 m2:12 s3 m3:13', 1, 'm3 s1 s3'],
  ['does not count a partial backup', 's1 m1:1 s2 p2:2', 1, 'm1 p2 s1 s2'],
  ["spares another cluster's backup with its segments", 's1 o1:1 s2 m2:2 s3 m3:3', 1, 'o1 m3 s1 s3'],
  ['removes nothing beside a damaged manifest', 's1 x1 s2 m2:2 s3 m3:3', 1, 'x1 m2 m3 s1 s2 s3'],
  ['removes nothing during a run', 's1 m1:1 r2 +5 s3 m3:3', 1, 'm1 m3 r2 s1 s3'],
  ['waits for a long run that still uploads', 's1 m1:1 r2 +9 s2 +5 s3 m3:3', 1, 'm1 m3 r2 s1 s2 s3'],
  ['ends a run after six idle hours', 's1 m1:1 r2 s2 +6 s3 m3:3', 1, 't2 m3 s3'],
  ['removes what a failed run has left, except its tombstone', 'r1 s1 t1 s2 m2:2', 5, 't1 m2 s2'],
  ['leaves a tombstone if a late request could restore the manifest', 'r1 s1 m1:1 r2 s2 m2:2', 1, 't1 m2 r2 s2'],
] as const) {
  test(`--keep ${name}`, async () => assert.equal(await after(objects, keep), left))
}
