/**
 * The modules that a broker loads at startup from a source checkout. Each module adds to startup time and memory.
 * package.test.ts checks the same for the installed package.
 */
import assert from 'node:assert/strict'
import { before, test } from 'node:test'
import { type LoadedModules, modulesOfStart, UNUSED_OF_NODE } from '../support/loaded-modules.ts'
import { OTTLA_OF_SOURCES, REPOSITORY } from '../support/processes.ts'
import { TempDirectory } from '../support/temp-directory.ts'

/** Code that a broker loads when a setting, an option or a request needs it. */
const LATER = [
  /^packages\/(console|insight|service)\//,
  /^packages\/(client\/src\/registry|schemas)\//,
  /^packages\/broker\/src\/(audit|metrics|share-partition|telemetry|security\/oauth)\//,
  /^packages\/metadata\/src\/store\/(etcd|postgres|leases)\//,
  /^packages\/broker\/src\/local-cluster\.ts$/,
  /^packages\/server\/src\/(supervisor\/|host\/(?!service-host|client-listeners))/,
  /^packages\/broker\/src\/security\/sasl\/mechanisms\.ts$/,
  /^packages\/broker\/src\/network\/listener-tls\.ts$/,
  /^packages\/base\/src\/network\/tls\/(?!handshake-problem)/,
  /^packages\/base\/src\/gssapi\//,
  /^node_modules\//,
]

const directory = new TempDirectory('start-modules')
let loaded: LoadedModules

before(async () => {
  loaded = await modulesOfStart(directory, OTTLA_OF_SOURCES)
})

test('startup loads only code that every broker needs', () => {
  const files = loaded.files.map((path) => path.replace(REPOSITORY, ''))
  assert.ok(files.includes('packages/broker/src/broker.ts'), 'The list of loaded files lacks the broker')
  assert.deepEqual(
    files.filter((path) => LATER.some((pattern) => pattern.test(path))),
    [],
  )
})

test('startup loads no unused Node modules', () => {
  assert.deepEqual(
    UNUSED_OF_NODE.filter((name) => loaded.ofNode.includes(name)),
    [],
  )
})
