/**
 * Runs the drills of store-drills.ts on Azurite, and on the tests' own Google server, which limits the writes to each
 * key.
 */
import { after, test } from 'node:test'
import { GOOGLE_BUCKET, GoogleServer } from '@ottla/base/testing/google-server.ts'
import { installedAzurite, startAzurite } from './emulators.ts'
import { storeDrills } from './store-drills.ts'

const program = await installedAzurite()
if (program === null) test('brokers on Azurite', { skip: 'npm cannot install azurite' }, () => {})
else {
  const azurite = await startAzurite(program)
  after(() => azurite[Symbol.asyncDispose]())
  storeDrills('brokers on Azurite', azurite)
}

storeDrills('brokers on a Google server with a rate limit', {
  store: `gs://${GOOGLE_BUCKET}`,
  async connect() {
    const server = await GoogleServer.start()
    return { server, variables: { STORAGE_EMULATOR_HOST: server.endpoint } }
  },
})
