/** Tests the settings in docs/operate/production.md. `npm run interop -- manual-systemd` runs its steps. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { parseProperties } from '@ottla/base'
import { loadConfig, parseMetadataStore } from '@ottla/config'
import { REPOSITORY } from '../support/processes.ts'

const PAGE = readFileSync(`${REPOSITORY}docs/operate/production.md`, 'utf8')

test('a broker accepts the settings of the production guide, and ignores none of them', () => {
  const text = /```properties\n(node\.id=1\n[^`]*)```/.exec(PAGE)![1]!
  const { config, ignored } = loadConfig({ files: [{ name: 'server.properties', text }] })
  assert.deepEqual(ignored, [])
  assert.deepEqual(
    config.listeners.map(({ securityProtocol, advertisedHost }) => [securityProtocol, advertisedHost]),
    [['SASL_SSL', 'kafka1']],
  )
  assert.ok(config.hasAuthorizer)
})

test('the production guide uses the same users in its settings and its commands', () => {
  const users = [...PAGE.matchAll(/^SCRAM-SHA-256=\[name=(\w+),password=([\w-]+)\]$/gm)].map(([, ...user]) => user)
  const credentials = [...PAGE.matchAll(/^(?:listener|sasl)\..*username="(\w+)" password="([\w-]+)";$/gm)].map(
    ([, ...one]) => one,
  )
  assert.equal(users.length, 2)
  assert.deepEqual(credentials.toSorted(), users.toSorted())
  assert.equal(parseProperties(PAGE.match(/```properties\n(security[^`]*)```/)![1]!).length, 5)
})

test('the PostgreSQL URL of the production guide verifies the server, and has no password', () => {
  const location = parseMetadataStore(/^metadata\.store=(postgres:.*)$/m.exec(PAGE)![1]!)
  assert.ok(location.type === 'postgres' && location.password !== null && 'file' in location.password)
  assert.equal(location.sslMode, 'verify-full')
  for (const path of [location.sslRootCert!, location.password.file]) assert.ok(PAGE.includes(`to \`${path}\``), path)
})
