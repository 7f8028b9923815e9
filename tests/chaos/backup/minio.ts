/** MinIO on 127.0.0.1, with one bucket. The commands that this process starts get its credentials, and no others. */
import assert from 'node:assert/strict'
import type { ObjectEntry, ObjectStore } from '@ottla/base/objects'
import { useVariables } from '@ottla/base/testing/s3-fixture.ts'
import { openConfiguredObjects } from '@ottla/config/object-store'
import { Child } from '../../support/child.ts'
import { reservePorts } from '../../support/ports.ts'
import { succeed } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'

export const BUCKET = 'my-backups'
const ROOT = { user: 'ottla', password: 'ottla-secret' }

export async function startMinio({ hasLock = false } = {}) {
  await using stack = new AsyncDisposableStack()
  const directory = stack.use(new TempDirectory('minio'))
  const [port, consolePort] = (await reservePorts(2)) as [number, number]
  const addresses = ['--address', `127.0.0.1:${port}`, '--console-address', `127.0.0.1:${consolePort}`]
  const env = {
    MINIO_ROOT_USER: ROOT.user,
    MINIO_ROOT_PASSWORD: ROOT.password,
    MINIO_UPDATE: 'off',
    MINIO_BROWSER: 'off',
  }
  const command = [
    'minio',
    'server',
    '--quiet',
    '--certs-dir',
    directory.of('certs'),
    ...addresses,
    directory.of('data'),
  ]
  const server = stack.use(new Child(command, { env }))
  const isReady = () =>
    fetch(`http://127.0.0.1:${port}/minio/health/cluster`).then(
      ({ ok }) => ok,
      () => false,
    )
  await server.until('MinIO', isReady)
  const variables = {
    MC_HOST_test: `http://${ROOT.user}:${ROOT.password}@127.0.0.1:${port}`,
    MC_CONFIG_DIR: directory.of('mc'),
  }
  const mc = (line: string) => succeed('mc', line.split(' '), { env: variables })
  await mc(`mb ${hasLock ? '--with-lock ' : ''}test/${BUCKET}`)
  useVariables({ AWS_ACCESS_KEY_ID: ROOT.user, AWS_SECRET_ACCESS_KEY: ROOT.password })
  const urlOf = (prefix: string, endpoint = `http://127.0.0.1:${port}`) =>
    `s3://${BUCKET}/${prefix}?endpoint=${endpoint}`
  const store = stack.use(await openConfiguredObjects(urlOf('')))
  const parts = stack.move()
  return { port, directory, mc, urlOf, store, [Symbol.asyncDispose]: () => parts.disposeAsync() }
}

export async function entriesOf(store: ObjectStore, prefix: string): Promise<ObjectEntry[]> {
  const entries = [...(await store.list(prefix))]
  assert.notEqual(entries.length, 0, `No object begins with ${prefix}`)
  for (let count = 0; count < entries.length;) {
    count = entries.length
    entries.push(...(await store.list(prefix, { after: entries.at(-1)!.key })))
  }
  return entries
}
