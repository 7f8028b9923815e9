import assert from 'node:assert/strict'
import { cpSync, mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { Child } from '../tests/support/child.ts'
import { run } from '../tests/support/processes.ts'
import { TempDirectory } from '../tests/support/temp-directory.ts'
import { ROOT } from './test/tiers.ts'

test('the scripts that install, build, start, check and test need no POSIX shell', () => {
  const scripts: Record<string, string> = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')).scripts
  const portable = Object.entries(scripts).filter(([name]) =>
    /^(prepare|prepack|build|check|(pre)?start|(pre)?test|reference)\b/.test(name),
  )
  for (const [name, script] of portable) {
    for (const command of script.split(' && ')) assert.match(command, /^(node|npm|tsc|biome) [\w ./:-]+$/, name)
  }
})

test('node26.cjs sets the environment, passes the arguments unchanged, and exits with the program’s exit code', async () => {
  const program = 'console.log(process.env.NODE_COMPILE_CACHE_PORTABLE, process.argv[1]); process.exitCode = 3'
  const args = [join(ROOT, 'scripts/node26.cjs'), '--eval', program, 'two "words"']
  const { exitCode, output } = await run(process.execPath, args, { env: { NODE_COMPILE_CACHE_PORTABLE: '' } })
  assert.deepEqual([exitCode, output.toString()], [3, '1 two "words"\n'])
})

test('the program of node26.cjs gets its signals', async () => {
  const program = "process.on('SIGTERM', () => process.exit(3)); setInterval(() => {}, 1000); console.log('ready')"
  await using child = new Child([process.execPath, join(ROOT, 'scripts/node26.cjs'), '--eval', program])
  await child.untilPrinted(/ready/)
  await child.stop()
  assert.equal((await child.exited).exitCode, 3)
})

test('on an older Node, node26.cjs names the version that is needed', async () => {
  using copy = new TempDirectory('node26')
  const older = copy.write('older.cjs', ["Object.defineProperty(process.versions, 'node', { value: '24.1.0' })"])
  const { exitCode, errors } = await run(process.execPath, ['--require', older, join(ROOT, 'scripts/node26.cjs')])
  assert.deepEqual([exitCode, errors], [1, 'ottla: Node 26 or later is needed, this is 24.1.0: install a newer one\n'])
})

test('node26 leaves PATH as it is, because the ottla command runs the commands of its user', async () => {
  using copy = new TempDirectory('node26')
  cpSync(join(ROOT, 'scripts/node26'), copy.of('scripts/node26'))
  const args = [`npm_node_execpath=${process.execPath}`, 'PATH=/usr/bin:/bin', 'sh', copy.of('scripts/node26')]
  const { output } = await run('env', [...args, '--print', 'process.env.PATH'])
  assert.equal(output.toString(), '/usr/bin:/bin\n')
})

test('in an installed package that was not built, preparing fails with the remedy', async () => {
  using copy = new TempDirectory('prepare')
  for (const file of ['scripts/prepare.cjs', 'scripts/node26.cjs'])
    cpSync(join(ROOT, file), copy.of('node_modules/ottla', file))
  const { exitCode, errors } = await run(process.execPath, [copy.of('node_modules/ottla/scripts/prepare.cjs')])
  assert.equal(exitCode, 1)
  assert.match(errors, /"npm pack" in a clone/)
})

test('in an installed package that was not built, an import and the command fail with the remedy', async () => {
  using copy = new TempDirectory('unbuilt')
  for (const path of ['package.json', 'packages/ottla/entries', 'packages/ottla/build.ts'])
    cpSync(join(ROOT, path), copy.of('node_modules/ottla', path), { recursive: true })
  const { bin } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
  for (const args of [
    ['--input-type=module', '--eval', "import { Kafka } from 'ottla'"],
    ['--input-type=module', '--eval', "import { TestCluster } from 'ottla/testing'"],
    ['--eval', "require('ottla/broker')"],
    [join('node_modules/ottla', bin.ottla), 'start'],
  ]) {
    const { exitCode, errors } = await run(process.execPath, args, { cwd: copy.path })
    assert.equal(exitCode, 1)
    assert.match(errors, /"npm pack" in a clone/)
  }
})

test('the package is built once when npm or pnpm packs it, and not after an install', async () => {
  using copy = new TempDirectory('prepare')
  for (const file of ['scripts/prepare.cjs', 'scripts/node26.cjs']) cpSync(join(ROOT, file), copy.of(file))
  mkdirSync(copy.of('packages/ottla'), { recursive: true })
  copy.write('packages/ottla/build.ts', ["console.log('built')"])
  const cases = [
    { command: 'install', event: 'prepare', resolved: '', output: '' },
    { command: 'install', event: 'prepare', resolved: 'git+file:///clone', output: 'built\n' },
    { command: 'pack', event: 'prepack', resolved: '', output: '' },
    { command: 'pack', event: 'prepare', resolved: '/clone', output: 'built\n' },
    { command: 'pack', event: 'prepare', resolved: '/clone', ignore: 'true', output: 'built\n' },
    { command: 'pack', event: 'prepare', resolved: '/clone', asBuilt: 'true', output: '' },
    { command: 'run', event: 'prepack', resolved: '', output: 'built\n' },
  ]
  for (const { command, event, resolved, ignore = '', asBuilt = '', output } of cases) {
    const env = {
      npm_command: command,
      npm_lifecycle_event: event,
      npm_package_resolved: resolved,
      npm_config_ignore_scripts: ignore,
      OTTLA_PACK_AS_BUILT: asBuilt,
    }
    const finished = await run(process.execPath, [copy.of('scripts/prepare.cjs')], { env })
    assert.deepEqual([finished.exitCode, finished.output.toString()], [0, output], `${command}, ${event}`)
  }
})
