import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { NodeDisk } from '@ottla/base/disk'
import type { ObjectSource } from '@ottla/base/objects'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { useKeys } from '@ottla/base/testing/s3-fixture.ts'
import { BUCKET, S3Server } from '@ottla/base/testing/s3-server.ts'
import { openBrokerObjects } from './object-store.ts'

const SEGMENT = Buffer.alloc(11 * 1024 * 1024, 'a segment, ')
const INDEXES = Buffer.from('its indexes')

/** Only the indexes can be read through the source, so the upload succeeds only in the thread. */
function segmentSource(t: TestContext): ObjectSource {
  const directory = mkdtempSync(join(tmpdir(), 'ottla-upload-thread-'))
  writeFileSync(join(directory, 'segment'), SEGMENT)
  const file = new NodeDisk().open(join(directory, 'segment'))
  t.after(() => {
    file.close()
    rmSync(directory, { recursive: true })
  })
  return {
    size: SEGMENT.length + INDEXES.length,
    start: { file, bytes: SEGMENT.length },
    read: async (into, position) => (position === SEGMENT.length ? INDEXES.copy(into) : 0),
  }
}

test("a broker's thread uploads a segment to its bucket, and reports the bucket's refusal", async (t) => {
  const environment = { ...process.env }
  t.after(() => {
    for (const name of Object.keys(process.env)) delete process.env[name]
    Object.assign(process.env, environment)
  })
  useKeys()
  await using server = await S3Server.start()
  const logger = new MemoryLogger()
  await using store = await openBrokerObjects(`s3://${BUCKET}/c?endpoint=${server.endpoint}&region=us-east-1`, logger)
  await store.put('segment', segmentSource(t))
  assert.ok(server.objects.get('c/segment')!.content.equals(Buffer.concat([SEGMENT, INDEXES])))
  server.failNext({ request: /^POST .*next/, kind: 'refuse', status: 403, code: 'AccessDenied' })
  await assert.rejects(store.put('next', segmentSource(t)), { failure: 'denied' })
  assert.deepEqual(logger.lines, [])
})
