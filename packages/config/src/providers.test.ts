import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConfigError, loadConfig } from './load.ts'
import { withProvidedValues } from './providers.ts'

const CLASS = 'org.apache.kafka.common.config.provider'
const DECLARED = `config.providers=file,env,directory
config.providers.file.class=${CLASS}.FileConfigProvider
config.providers.env.class=${CLASS}.EnvVarConfigProvider
config.providers.directory.class=${CLASS}.DirectoryConfigProvider
`
const FILES: Readonly<Record<string, string>> = {
  '/secrets/users.properties': 'alice=a\\\\b "c"\nbob = b\n',
  '/secrets/token': 'from-a-file\n',
}
const SOURCES = {
  readFile: (path: string): Buffer => Buffer.from(FILES[path] ?? assert.fail(`There is no ${path}`)),
  environment: { TOKEN: 'from-the-environment', HOME: '/root' },
}

/** Replaces `@` with `$`, because the linter flags template placeholders in ordinary strings. */
function named(text: string): string {
  return text.replaceAll('@{', '$' + '{')
}

function textOf(name: string, text: string, settings: Readonly<Record<string, string>> = {}): string | null {
  const mapped = Object.fromEntries(Object.entries(settings).map(([key, value]) => [key, named(value)]))
  const files = [{ name: 'server.properties', text: DECLARED + named(text) }]
  const given = withProvidedValues({ files, settings: mapped }, SOURCES)
  return loadConfig({ files: given.files, overrides: given.settings }).config.text(name)
}

test('provider variables are resolved from files, directories and the environment', () => {
  const rows: [text: string, value: string][] = [
    ['@{file:/secrets/users.properties:bob}', 'b'],
    ['x @{file:/secrets/users.properties:alice} @{env:TOKEN}', 'x a\\b "c" from-the-environment'],
    ['@{directory:/secrets:token}', 'from-a-file'],
  ]
  for (const [text, value] of rows) {
    assert.equal(textOf('console.token', `console.token=${text}`), named(value))
    assert.equal(
      textOf('console.token', '', { 'console.token': text }),
      named(value),
      'Variables are also resolved in overrides',
    )
  }
  const other = '@{other:/secrets:token} $1'
  assert.equal(textOf('broker.rack', `broker.rack=${other}`), named(other), 'There is no such provider')
})

test('does not resolve provider variables in a setting whose value is overridden', () => {
  assert.equal(textOf('console.token', 'console.token=@{env:GONE}', { 'console.token': 'given' }), 'given')
  assert.equal(textOf('console.token', 'console.token=@{env:GONE}\nconsole.token=last'), 'last')
})

test('environment variable names may be restricted by a Java regular expression', () => {
  const text = 'config.providers.env.param.allowlist.pattern=(?i)tok.*\nconsole.token=@{env:TOKEN}'
  assert.equal(textOf('console.token', text), 'from-the-environment')
})

test('a variable that cannot be resolved fails startup', () => {
  const wrong: [text: string, why: RegExp][] = [
    ['console.token=@{env:GONE}', /Cannot resolve \$\{env:GONE\} in console.token \(server.properties, line 5\)$/],
    ['console.token=@{file:/secrets/users.properties:carol}', /Cannot resolve/],
    ['console.token=@{file:/gone:carol}', /There is no \/gone/],
    ['console.token=@{directory:/secrets:../secrets/token}', /must not contain a directory/],
    ['config.providers.env.param.allowlist.pattern=KAFKA_.*\nconsole.token=@{env:TOKEN}', /Cannot resolve/],
    [
      'config.providers.env.param.allowlist.pattern=(\nconsole.token=@{env:TOKEN}',
      /allowlist.pattern: the pattern \( is invalid/,
    ],
    [
      'config.providers.directory.param.allowed.paths=/etc\nconsole.token=@{directory:/etc/../secrets:token}',
      /allowed/,
    ],
    ['config.providers=vault\nconfig.providers.vault.class=com.Vault\nconsole.token=@{vault:a:b}', /is not supported/],
  ]
  for (const [text, why] of wrong) {
    assert.throws(
      () => textOf('console.token', text),
      (error) => error instanceof ConfigError && why.test(error.message),
      text,
    )
  }
})

test('an invalid value from a config provider is reported with the line number of the setting', () => {
  const text = 'console.schema.registry.url=@{env:HOME}'
  assert.throws(() => textOf('console.token', text), /Cannot use "console.schema.*\(server.properties, line 5\)$/)
})

test('an unresolved variable cannot be used as a password', () => {
  const files = [{ name: 'a', text: DECLARED + named('console.token=@{env:TOKEN}') }]
  assert.throws(() => loadConfig({ files }), /Cannot use \$\{env:TOKEN\} in console.token \(a, line 5\)/)
})
