import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryDisk } from '@ottla/base/disk'
import { UsageError } from '../arguments/arguments.ts'
import type { CommandContext } from '../context.ts'
import { run } from '../testing/cli-fixture.ts'
import { fileSettings } from './client-settings.ts'

const CLASS = 'org.apache.kafka.common.config.provider'
const PROVIDERS = `config.providers=file,env
config.providers.file.class=${CLASS}.FileConfigProvider
config.providers.env.class=${CLASS}.EnvVarConfigProvider
`
/** The text uses `@` as a stand-in for `$`, because the linter flags `$` before a brace in a string. */
const SASL_PROPERTIES = `security.protocol=SASL_PLAINTEXT
sasl.mechanism=PLAIN
sasl.jaas.config=a.PlainLoginModule required username="@{env:NAME}" password="@{file:/secrets/users:ann}";
ssl.key.password=@{env:GONE}
`.replaceAll('@{', '$' + '{')

function contextWith(files: Readonly<Record<string, string>>): CommandContext {
  const disk = new MemoryDisk()
  disk.makeDirectory('/secrets')
  for (const [path, text] of Object.entries(files)) disk.replaceFile(path, Buffer.from(text))
  return { disk, environment: { NAME: 'ann' } } as unknown as CommandContext
}

test('a client properties file can read a password from a config provider, as in Kafka', async () => {
  const users = { '/secrets/users': 'ann=hush\n' }
  const { sasl } = await fileSettings(
    contextWith({ ...users, '/secrets/a': PROVIDERS + SASL_PROPERTIES }),
    '/secrets/a',
  )
  assert.deepEqual(sasl, { mechanism: 'PLAIN', username: 'ann', password: 'hush' })
  const plain = await fileSettings(contextWith({ ...users, '/secrets/a': SASL_PROPERTIES }), '/secrets/a')
  assert.ok('password' in plain.sasl!)
  assert.match(plain.sasl.password, /^\$\{file:/, 'The reference stays unresolved without a config provider')
})

test('reports the setting and the file if a required value cannot be resolved', async () => {
  const context = contextWith({ '/secrets/users': 'bob=hush\n', '/secrets/a': PROVIDERS + SASL_PROPERTIES })
  await assert.rejects(fileSettings(context, '/secrets/a'), (error: Error) => {
    return error instanceof UsageError && /users:ann\} in sasl\.jaas\.config \(\/secrets\/a\)$/.test(error.message)
  })
  const files = { '/secrets/a': Buffer.from(`${PROVIDERS}config.providers.env.param.allowlist.pattern=(\n`) }
  const { code, err } = await run(['topic', 'list', '--command-config', '/secrets/a'], files)
  assert.equal(code, 2)
  assert.match(err, /allowlist\.pattern/)
})
