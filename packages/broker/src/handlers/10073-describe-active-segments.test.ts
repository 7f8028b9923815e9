import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorName } from '@ottla/protocol'
import { describeActiveSegments } from './10073-describe-active-segments.ts'
import type { RequestContext } from './request/handler.ts'

const NOW_MS = 1_000_000
const BYTES = 512 * 1024
const USUAL = {
  bytes: BYTES,
  createdMs: NOW_MS - 1_000,
  retentionTimeMs: NOW_MS as number | null,
  logStartOffset: 5,
  compacted: false,
  deletes: true,
  retentionMs: 1_000,
  retentionBytes: -1,
  isLeader: true,
  isOffline: false,
  topicName: 't',
}

const CASES: [facts: Partial<typeof USUAL>, reason: string | undefined][] = [
  [{}, undefined],
  [{ compacted: true }, 'not-compacted'],
  [{ compacted: true, bytes: BYTES - 1 }, undefined],
  [{ compacted: true, isLeader: false }, undefined],
  [{ compacted: true, isOffline: true }, undefined],
  [{ compacted: true, topicName: 'u' }, undefined],
  [{ retentionTimeMs: NOW_MS + 60_000 }, undefined],
  [{ retentionTimeMs: NOW_MS + 60_001 }, 'future-timestamp'],
  [{ retentionTimeMs: NOW_MS + 60_001, retentionMs: -1 }, undefined],
  [{ retentionTimeMs: NOW_MS + 60_001, deletes: false }, undefined],
  [{ logStartOffset: 6 }, 'partly-deleted'],
  [{ createdMs: NOW_MS - 1_001 }, 'newer-records'],
  [{ createdMs: 0, retentionTimeMs: NOW_MS - 1_001 }, undefined],
  [{ retentionBytes: BYTES }, undefined],
  [{ retentionBytes: 0 }, 'over-size'],
  [{ retentionBytes: 0, deletes: false }, undefined],
]

async function ask(facts: Partial<typeof USUAL>, isAllowed = true) {
  const all = { ...USUAL, ...facts }
  const log = { settings: { segmentBytes: 1, segmentMs: 2 }, retainedSegments: [{}, { ...all, baseOffset: 5 }] }
  const partition = { ...all, index: 0, log, rules: { ...all, retention: all } }
  const { handle } = describeActiveSegments({
    partitions: { all: () => [partition] },
    clock: { wallMs: () => NOW_MS },
  } as never)
  return (await handle({ authorize: () => isAllowed } as unknown as RequestContext, { topic: 't' }))!
}

test('a large active segment is reported only if the settings would remove records from a closed one', async () => {
  for (const [facts, reason] of CASES)
    assert.equal((await ask(facts)).partitions![0]?.reason, reason, JSON.stringify(facts))
  assert.equal(errorName((await ask({}, false)).errorCode), 'TOPIC_AUTHORIZATION_FAILED')
})
