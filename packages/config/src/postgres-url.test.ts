import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseMetadataStore } from './metadata-store.ts'
import { isSecret } from './secret-settings.ts'

const DEFAULTS = {
  type: 'postgres',
  hosts: [{ host: 'db', port: 5432 }],
  database: 'app',
  schema: 'ottla',
  user: 'app',
  password: null,
  sslMode: 'prefer',
  sslRootCert: null,
  sslClient: null,
  channelBinding: 'prefer',
  applicationName: 'ottla',
  connectTimeoutMs: 3000,
}

for (const [url, expected] of [
  ['postgres://app@db', {}],
  ['postgresql://db/?user=app&target_session_attrs=read-write', {}],
  ['postgres://app:a%2Fb:c@db/my%20db', { password: { text: 'a/b:c' }, database: 'my db' }],
  ['postgres://app@db?password=a+b=', { password: { text: 'a+b=' } }],
  ['postgres://app@db?password-file=/run/p&schema=east_1', { password: { file: '/run/p' }, schema: 'east_1' }],
  ['postgres://app@db,[::1]:6432', { hosts: [...DEFAULTS.hosts, { host: '::1', port: 6432 }] }],
  ['postgres://app@db?sslrootcert=system', { sslMode: 'verify-full', sslRootCert: 'system' }],
  ['postgres://app@db?sslcert=c&sslkey=k&sslmode=require', { sslMode: 'require', sslClient: { cert: 'c', key: 'k' } }],
  ['postgres://app@db?connect_timeout=1', { connectTimeoutMs: 1000 }],
  ['postgres://app@db?connect_timeout=30', { connectTimeoutMs: 5000 }],
  ['postgres://app@db?connect_timeout=0', { connectTimeoutMs: 5000 }],
] as const) {
  test(`parses ${url}`, () => assert.deepEqual(parseMetadataStore(url), { ...DEFAULTS, ...expected }))
}

for (const [url, expected] of [
  ['postgres://db/app', /the user is missing/],
  ['postgres://app:secret/secret@db/app', /encode "\/" as %2F/],
  ['postgres://app:secret@secret@db/app', /"@" as %40/],
  ['postgres://app:12?secret@db/app', /option 1 is unknown/],
  ['postgres://app@db?password=secret&secret', /option 2 is unknown/],
  ['postgres://app:secret?user=u', /host 1 is not of the form host:port/],
  ['postgres://app:secret%@db', /a % is not followed/],
  ['postgres://app:secret@db?password-file=p', /the password is specified twice/],
  ['postgres://app@db?user=other', /the user is specified twice/],
  ['postgres://app@db?schema=a&schema=b', /specified twice/],
  ['postgres://app@db?schema=', /is empty/],
  ['postgres://app@db?schema=a"b', /lowercase letters/],
  ['postgres://app@db:0', /host:port/],
  ['postgres://app@db?sslmode=on', /must be one of disable, allow/],
  ['postgres://app@db?sslmode=verify-ca', /requires sslrootcert/],
  ['postgres://app@db?sslmode=require&sslrootcert=system', /requires sslmode=verify-full/],
  ['postgres://app@db?sslcert=c', /set together/],
  ['postgres://app@db?target_session_attrs=standby', /read-write, primary/],
  ['postgres://app@db?connect_timeout=soon', /whole number/],
] as const) {
  test(`rejects ${url} without quoting the password`, () => {
    assert.throws(
      () => parseMetadataStore(url),
      ({ message }: Error) => expected.test(message) && !message.includes('secret'),
    )
  })
}

test('a URL is a secret if it has a password in either place', () => {
  const urls = ['postgres://app:p@db', 'postgres://app@db?password=p', 'postgres://app@db?password-file=p']
  assert.deepEqual(
    urls.map((url) => isSecret('metadata.store', url)),
    [true, true, false],
  )
})
