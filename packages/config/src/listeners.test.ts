import assert from 'node:assert/strict'
import { test } from 'node:test'
import { misleadingAddresses } from './listeners.ts'
import { loadConfig } from './load.ts'

function warningsOf(settings: { readonly [key: string]: string }): string {
  const { config } = loadConfig({ overrides: settings })
  return misleadingAddresses(config.listeners, config.isSet('advertised.listeners')).join('\n')
}

test('warns if remote clients would resolve the advertised address to their own machine', () => {
  assert.match(
    warningsOf({ listeners: 'PLAINTEXT://:9092' }),
    /advertised host localhost\. .*set advertised\.listeners=PLAINTEXT:.*:9092$/,
  )
  const requested = { listeners: 'PLAINTEXT://:9092', 'advertised.listeners': 'PLAINTEXT://localhost:9092' }
  assert.equal(warningsOf(requested), '')
})

test('warns if no client can reach the advertised address', () => {
  const elsewhere = { 'advertised.listeners': 'PLAINTEXT://kafka.example:9092' }
  assert.match(
    warningsOf({ listeners: 'PLAINTEXT://127.0.0.1:9092', ...elsewhere }),
    /set listeners=PLAINTEXT:\/\/:9092$/,
  )
  assert.equal(warningsOf({ listeners: 'PLAINTEXT://10.0.0.1:9092', ...elsewhere }), '')
  assert.equal(warningsOf({ listeners: 'PLAINTEXT://127.0.0.1:9092' }), '')
})
