/**
 * Runs the object store contract tests against a real S3 server: versitygw, which stores the objects in a directory. It
 * is built with `go install github.com/versity/versitygw/cmd/versitygw@v1.8.0`. Usage: `npm run interop -- s3`.
 */
import { mkdirSync } from 'node:fs'
import { after, test } from 'node:test'
import { S3ObjectStore } from '@ottla/base/objects/s3'
import { objectContract } from '@ottla/base/testing/object-contract.ts'
import { useVariables } from '@ottla/base/testing/s3-fixture.ts'
import { Child } from '../../support/child.ts'
import { reservePort } from '../../support/ports.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { readBackAfterKill } from '../../support/tiered-records.ts'
import { waitUntil } from '../../support/wait-until.ts'

const ACCOUNT = { access: 'ottla', secret: 'ottla-secret' }
const BUCKET = 'ottla-test'
const START_MS_MAX = 10_000

useVariables({ AWS_ACCESS_KEY_ID: ACCOUNT.access, AWS_SECRET_ACCESS_KEY: ACCOUNT.secret })
const directory = new TempDirectory('objects')
mkdirSync(directory.of(BUCKET))
const port = await reservePort()
const endpoint = `http://127.0.0.1:${port}`
const server = new Child(
  [
    process.env['VERSITYGW'] ?? 'versitygw',
    '--port',
    `127.0.0.1:${port}`,
    '--access',
    ACCOUNT.access,
    '--secret',
    ACCOUNT.secret,
    'posix',
    directory.path,
  ],
  { stdout: 'ignore', stderr: 'inherit' },
)
after(() => server.stop())

let stores = 0

async function open(): Promise<S3ObjectStore> {
  return await S3ObjectStore.open({
    bucket: BUCKET,
    prefix: `store-${++stores}/`,
    region: null,
    endpoint,
    pathStyle: true,
    encryption: null,
    authorities: null,
    idleTimeoutMs: 10_000,
  })
}

async function isServing(): Promise<true | { missing: string }> {
  try {
    await using store = await open()
    await store.list('')
    return true
  } catch (error) {
    return { missing: String(error) }
  }
}

await waitUntil('the object store', isServing, { timeoutMs: START_MS_MAX })

objectContract('S3ObjectStore on versitygw', async (t) => {
  const store = await open()
  t.after(() => store[Symbol.asyncDispose]())
  return store
})

test('records are offloaded to a bucket, and are read from it after kill -9', async () => {
  await readBackAfterKill(`s3://${BUCKET}/tiered?endpoint=${endpoint}&region=us-east-1`)
})
