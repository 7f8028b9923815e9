/**
 * Runs the emulators of Azure Blob Storage and Google Cloud Storage on 127.0.0.1, each behind a proxy that injects
 * faults.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { createContainer, faultyProxy, LOCATION } from '@ottla/base/testing/cloud-fixture.ts'
import type { FaultyServer } from '@ottla/base/testing/faulty-server.ts'
import { Child } from '../../support/child.ts'
import { installedPackage } from '../../support/installed-module.ts'
import { reservePort } from '../../support/ports.ts'
import { TempDirectory } from '../../support/temp-directory.ts'

export interface Emulator extends AsyncDisposable {
  /** The value of `object.store`, to which a prefix can be appended. */
  readonly store: string
  /** Starts a proxy, and returns the environment variables that lead a store to it. */
  connect(): Promise<{ readonly server: FaultyServer; readonly variables: Record<string, string> }>
}

export const AZURE_ACCOUNT = { name: 'ottla', key: btoa('the key of the test account') }

/**
 * Returns the path of Azurite's Blob service, or null if npm cannot install it, for example without a network. Throws
 * instead if CI=true.
 */
export async function installedAzurite(): Promise<string | null> {
  try {
    const folder = await installedPackage('azurite', {
      version: '3.37.0',
      flags: ['--prefer-offline', '--ignore-scripts'],
    })
    return join(folder, 'dist/src/blob/main.js')
  } catch (error) {
    if (process.env['CI'] === 'true') throw error
    return null
  }
}

export async function startAzurite(program: string): Promise<Emulator> {
  const { name, key } = AZURE_ACCOUNT
  const port = await reservePort()
  const flags = ['--inMemoryPersistence', '--silent', '--skipApiVersionCheck', '--disableTelemetry']
  const args = [program, '--blobHost', '127.0.0.1', '--blobPort', `${port}`, ...flags]
  await using parts = await startProcess([process.execPath, ...args], {
    port,
    env: { AZURITE_ACCOUNTS: `${name}:${key}` },
  })
  const variablesFor = (origin: string) => ({
    AZURE_STORAGE_CONNECTION_STRING: `AccountName=${name};AccountKey=${key};BlobEndpoint=${origin}/${name}`,
  })
  await createContainer(variablesFor(`http://127.0.0.1:${port}`))
  return emulatorOf(parts.move(), { store: `azblob://${LOCATION.bucket}`, port, variablesFor })
}

export async function startFakeGcsServer(program: string): Promise<Emulator> {
  const port = await reservePort()
  const args = [
    '-scheme',
    'http',
    '-host',
    '127.0.0.1',
    '-port',
    `${port}`,
    '-backend',
    'memory',
    '-log-level',
    'error',
  ]
  await using parts = await startProcess([program, ...args], { port, env: {} })
  const request = {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ name: LOCATION.bucket }),
  }
  assert.equal((await fetch(`http://127.0.0.1:${port}/storage/v1/b?project=test`, request)).status, 200)
  const variablesFor = (origin: string) => ({ STORAGE_EMULATOR_HOST: origin })
  return emulatorOf(parts.move(), { store: `gs://${LOCATION.bucket}`, port, variablesFor })
}

async function startProcess(
  command: readonly string[],
  { port, env }: { port: number; env: Record<string, string> },
): Promise<AsyncDisposableStack> {
  await using parts = new AsyncDisposableStack()
  const cwd = parts.use(new TempDirectory('emulator')).path
  const child = parts.use(new Child(command, { cwd, env, stdout: 'ignore', stderr: 'inherit' }))
  await child.until('the emulator', () =>
    fetch(`http://127.0.0.1:${port}/`).then(
      () => true,
      (error: Error) => ({ missing: error.message }),
    ),
  )
  return parts.move()
}

function emulatorOf(
  parts: AsyncDisposableStack,
  {
    store,
    port,
    variablesFor,
  }: { store: string; port: number; variablesFor: (origin: string) => Record<string, string> },
): Emulator {
  return {
    store,
    async connect() {
      const server = await faultyProxy(port)
      return { server, variables: variablesFor(server.endpoint) }
    },
    [Symbol.asyncDispose]: () => parts.disposeAsync(),
  }
}
