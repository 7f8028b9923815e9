import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { getPriority, tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { getCACertificates, setDefaultCACertificates } from 'node:tls'
import { pathToFileURL } from 'node:url'
import { NodeDisk } from '@ottla/base/disk'
import { bytesSource, type ObjectSource } from '@ottla/base/objects'
import { selfSigned } from '@ottla/base/testing/certificates.ts'
import { useCloudVariables } from '@ottla/base/testing/cloud-fixture.ts'
import { GOOGLE_BUCKET, GoogleServer } from '@ottla/base/testing/google-server.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { useKeys } from '@ottla/base/testing/s3-fixture.ts'
import { BUCKET, S3Server } from '@ottla/base/testing/s3-server.ts'
import { openBrokerObjects } from './object-store.ts'

const SEGMENT = Buffer.alloc(11 * 1024 * 1024, 'a segment, ')
const INDEXES = Buffer.from('its indexes')
const OBJECT = Buffer.concat([SEGMENT, INDEXES])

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

function open(location: string, logger: MemoryLogger) {
  return openBrokerObjects(location, { logger, variables: process.env })
}

function useS3Keys(t: TestContext): void {
  const environment = { ...process.env }
  t.after(() => {
    for (const name of Object.keys(process.env)) delete process.env[name]
    Object.assign(process.env, environment)
  })
  useKeys()
}

test("a broker's thread uploads a segment to its bucket, and the bucket's refusal is reported", async (t) => {
  useS3Keys(t)
  await using server = await S3Server.start()
  const logger = new MemoryLogger()
  await using store = await open(`s3://${BUCKET}/c?endpoint=${server.endpoint}&region=us-east-1`, logger)
  await store.put('segment', segmentSource(t))
  assert.ok(server.objects.get('c/segment')!.content.equals(OBJECT))
  const refusal = { request: /^POST .*next/, kind: 'refuse', status: 403, code: 'AccessDenied' } as const
  server.failNext(refusal, refusal)
  await assert.rejects(store.put('next', segmentSource(t)), { failure: 'denied' })
  assert.deepEqual(logger.lines, [])
})

test('the thread has the priority of background work', {
  skip: process.platform !== 'linux' && 'only Linux has per-thread priorities',
}, async (t) => {
  useS3Keys(t)
  await using server = await S3Server.start()
  await using store = await open(`s3://${BUCKET}/c?endpoint=${server.endpoint}&region=us-east-1`, new MemoryLogger())
  const earlier = readdirSync('/proc/self/task')
  await store.put('segment', segmentSource(t))
  const started = readdirSync('/proc/self/task').filter((id) => !earlier.includes(id))
  assert.ok(started.some((id) => getPriority(Number(id)) === Math.min(getPriority() + 3, 19)))
})

test('a directory store has no thread, and so reads the source', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'ottla-upload-store-'))
  t.after(() => rmSync(directory, { recursive: true }))
  await using store = await open(pathToFileURL(directory).href, new MemoryLogger())
  await assert.rejects(store.put('segment', segmentSource(t)), { name: 'ObjectSourceError' })
})

test('the thread uses the environment variables with which the store was opened', async (t) => {
  await using own = await GoogleServer.start()
  await using other = await GoogleServer.start()
  useCloudVariables(t, { STORAGE_EMULATOR_HOST: own.endpoint })
  await using store = await open(`gs://${GOOGLE_BUCKET}/c`, new MemoryLogger())
  process.env['STORAGE_EMULATOR_HOST'] = other.endpoint
  await store.put('segment', segmentSource(t))
  assert.deepEqual([own.objects.get('c/segment')?.content.length, other.requests.length], [OBJECT.length, 0])
})

test("a segment reaches a bucket whose CA only the application's thread trusts", async (t) => {
  useS3Keys(t)
  const identity = selfSigned('bucket')
  const trusted = getCACertificates()
  t.after(() => setDefaultCACertificates(trusted))
  setDefaultCACertificates([identity.chain])
  await using server = await S3Server.start({ identity })
  const logger = new MemoryLogger()
  await using store = await open(`s3://${BUCKET}/c?endpoint=${server.endpoint}&region=us-east-1`, logger)
  await store.put('segment', { ...segmentSource(t), read: bytesSource(OBJECT).read })
  assert.ok(server.objects.get('c/segment')!.content.equals(OBJECT))
  assert.equal(logger.lines.length, 1)
})
