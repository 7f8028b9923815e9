import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryDisk } from '@ottla/base/disk'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { BROKER_KEYS } from '@ottla/config'
import { providerWithoutKeys, TestProvider } from '../../../testing/identity-provider.ts'
import { configuredOauth } from './configured-oauth.ts'

function mechanismOf(settings: Readonly<Record<string, string>>) {
  const time = new FakeTime()
  const files = new MemoryDisk()
  files.replaceFile('/keys.json', Buffer.from(new TestProvider().keySet()))
  const setting = (name: string) => settings[name] ?? BROKER_KEYS.get(name)?.defaultValue ?? null
  return configuredOauth({ setting, handlerClass: null, files, clock: time, timers: time, logger: new MemoryLogger() })
}

test('keys that have never been loaded hold up a rolling restart, unless the gate is off', async () => {
  await using provider = await providerWithoutKeys()
  const problemWith = (more: Readonly<Record<string, string>>) => {
    using mechanism = mechanismOf({ ...provider.settings, ...more })
    return mechanism.restartProblem?.() ?? null
  }
  assert.match(problemWith({})!, /\/keys have never been loaded/)
  assert.equal(problemWith({ 'sasl.oauthbearer.jwks.gate.enable': ' False ' }), null)
  assert.equal(problemWith({ 'sasl.oauthbearer.jwks.endpoint.url': 'file:///keys.json' }), null)
})

test('the TLS settings for the provider are exposed, so that their certificates can be watched', async () => {
  await using provider = await providerWithoutKeys()
  using ofEndpoint = mechanismOf(provider.settings)
  using ofFile = mechanismOf({ ...provider.settings, 'sasl.oauthbearer.jwks.endpoint.url': 'file:///keys.json' })
  assert.notEqual(ofEndpoint.providerTls, undefined)
  assert.equal(ofFile.providerTls, undefined)
})
