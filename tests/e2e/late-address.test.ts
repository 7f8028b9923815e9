/** `ottla start` on an address that the machine does not have. */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { uptime } from 'node:os'
import { test } from 'node:test'
import { Child } from '../support/child.ts'
import { OTTLA, run } from '../support/processes.ts'
import { TempDirectory } from '../support/temp-directory.ts'

/** The address is reserved for documentation. */
const START = ['start', '--listen', '192.0.2.1:0', '--data']

test('the wait for an address at boot creates no file, and ends at SIGTERM', async () => {
  using data = new TempDirectory('late-address')
  const env = { OTTLA_BOOT_WAIT_SECONDS: `${Math.ceil(uptime()) + 3600}` }
  await using broker = new Child([OTTLA, ...START, data.path], { env })
  await broker.untilPrinted(/Cannot listen on 192\.0\.2\.1 yet/)
  assert.deepEqual(await broker.stop(), { exitCode: 0, signal: null })
  assert.deepEqual(readdirSync(data.path), [])
})

test('without the variable, or after its time, a missing address fails the start without a wait', async () => {
  for (const env of [{}, { OTTLA_BOOT_WAIT_SECONDS: `${Math.floor(uptime())}` }]) {
    using data = new TempDirectory('late-address')
    const { exitCode, errors } = await run(OTTLA, [...START, data.path], { env })
    assert.equal(exitCode, 1)
    assert.match(errors, /EADDRNOTAVAIL/)
    assert.doesNotMatch(errors, /after boot/)
  }
})
