import assert from 'node:assert/strict'
import { test } from 'node:test'
import { listenerKerberos } from './kerberos-settings.ts'
import { loadConfig } from './load.ts'

const JAAS = 'listener.name.inside.gssapi.sasl.jaas.config'

function kerberosOf(options: string | null, settings: Record<string, string> = {}) {
  const { config } = loadConfig({ overrides: { listeners: 'PLAINTEXT://127.0.0.1:9092' } })
  const own = options === null ? settings : { ...settings, [JAAS]: `Krb5LoginModule required ${options};` }
  return listenerKerberos(config.withDynamic({ broker: new Map(Object.entries(own)) }), 'INSIDE')
}

test('the name of the service is that of the settings, or else the first component of the principal', () => {
  for (const [principal, settings, serviceName] of [
    ['kafka/a.example.com@HOME', {}, 'kafka'],
    ['ottla@HOME', {}, 'ottla'],
    ['kafka/a@HOME', { 'sasl.kerberos.service.name': 'all' }, 'all'],
    ['kafka/a@HOME', { 'listener.name.inside.gssapi.sasl.kerberos.service.name': 'own' }, 'own'],
  ] as const) {
    const options = `useKeyTab=true keyTab="/k" principal="${principal}"`
    assert.deepEqual(kerberosOf(options, settings), { principal, keytab: '/k', serviceName })
  }
})

test('a listener needs a keytab and its principal, and the problem names the setting', () => {
  for (const [options, problem] of [
    [null, 'is missing'],
    ['useKeyTab=true keyTab="/k"', 'needs the principal'],
    ['useTicketCache=true', 'needs useKeyTab=true'],
    ['useTicketCache=true principal="kafka/a@HOME"', 'needs useKeyTab=true'],
  ] as const) {
    const result = kerberosOf(options)
    assert.ok('problem' in result && result.problem.startsWith(`${JAAS} ${problem}`), JSON.stringify(result))
  }
})
