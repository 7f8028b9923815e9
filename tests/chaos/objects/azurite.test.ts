/**
 * Runs the contracts of an object store against Azurite, Microsoft's emulator of Azure Blob Storage. It also verifies
 * the signatures.
 */
import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'
import { after, type TestContext, test } from 'node:test'
import { bytesSource } from '@ottla/base/objects'
import { type AzureLocation, AzureObjectStore } from '@ottla/base/objects/azure'
import { LOCATION, SkippingTimers, useCloudVariables } from '@ottla/base/testing/cloud-fixture.ts'
import { objectContract } from '@ottla/base/testing/object-contract.ts'
import { restContract } from '@ottla/base/testing/rest-contract.ts'
import { AZURE_ACCOUNT, type Emulator, installedAzurite, startAzurite } from './emulators.ts'

const SMALL = bytesSource(Buffer.from('small'))
const WHOLE = { position: 0, bytesMax: 100 }

const program = await installedAzurite()
if (program === null) test('the store on Azurite', { skip: 'npm cannot install azurite' }, () => {})
else defineTests(await startAzurite(program))

function defineTests(emulator: Emulator): void {
  after(() => emulator[Symbol.asyncDispose]())
  let stores = 0

  /** `change` rewrites the connection string. */
  async function fixture(
    t: TestContext,
    {
      change = (text: string) => text,
      ...options
    }: Partial<AzureLocation> & { change?: (text: string) => string } = {},
  ) {
    const { server, variables } = await emulator.connect()
    t.after(() => server[Symbol.asyncDispose]())
    useCloudVariables(t, { AZURE_STORAGE_CONNECTION_STRING: change(variables['AZURE_STORAGE_CONNECTION_STRING']!) })
    const timers = new SkippingTimers()
    const store = AzureObjectStore.open(
      { ...LOCATION, account: null, prefix: `store-${++stores}/`, ...options },
      timers,
    )
    t.after(() => store[Symbol.asyncDispose]())
    return { server, store, timers }
  }

  objectContract('AzureObjectStore on Azurite', async (t) => (await fixture(t)).store)

  restContract(
    'AzureObjectStore on Azurite, under faults',
    async (t) => {
      const parts = await fixture(t)
      await parts.store.probe()
      return parts
    },
    {
      commits: { small: /^PUT \S*\/a$/, large: /^PUT.*comp=blocklist/ },
      part: /^PUT.*blockid/,
      throttling: { status: 503, code: 'ServerBusy' },
    },
  )

  test('a SAS for the container with the permissions of the manual is enough', async (t) => {
    const change = (text: string) => text.replace(/AccountKey=[^;]+/, `SharedAccessSignature=${containerSas('rwdl')}`)
    const { store } = await fixture(t, { change })
    await store.probe()
    await store.put('a', bytesSource(Buffer.alloc(5_500_000)), { ifMatch: await store.put('a', SMALL) })
    assert.equal((await store.get('a', WHOLE)).size, 5_500_000)
    await store.delete(['a'])
    assert.deepEqual(await store.list(''), [])
  })

  test("a container's own credentials pass the probe, although they may not read the account's properties", async (t) => {
    const { server, store } = await fixture(t)
    server.failNext({
      request: /restype=account/,
      kind: 'refuse',
      status: 403,
      code: 'AuthorizationPermissionMismatch',
    })
    await store.probe()
    assert.match(server.requests[0]!.line, /restype=account/)
  })

  test('a wrong key is denied', async (t) => {
    const { store } = await fixture(t, { change: (text) => text.replace(AZURE_ACCOUNT.key, btoa('wrong')) })
    await assert.rejects(store.probe(), { failure: 'denied', message: /Authorization.*status 403/ })
  })

  test('a missing container is denied, and not taken for a missing object', async (t) => {
    const { store } = await fixture(t, { bucket: 'missing' })
    for (const call of [
      () => store.list(''),
      () => store.get('a', WHOLE),
      () => store.put('a', SMALL),
      () => store.delete(['a']),
    ]) {
      await assert.rejects(call, { failure: 'denied', message: /container "missing".*ContainerNotFound/ })
    }
  })
}

/** Creates a service SAS, as `az storage container generate-sas` does. */
function containerSas(permissions: string): string {
  const fields = { sp: permissions, se: '2100-01-01T00:00:00Z', sv: '2020-12-06', sr: 'c' }
  const resource = `/blob/${AZURE_ACCOUNT.name}/${LOCATION.bucket}`
  const signed = [fields.sp, '', fields.se, resource, '', '', '', fields.sv, fields.sr, '', '', '', '', '', '', '']
  const sig = createHmac('sha256', Buffer.from(AZURE_ACCOUNT.key, 'base64')).update(signed.join('\n')).digest('base64')
  return `${new URLSearchParams({ ...fields, sig })}`
}
