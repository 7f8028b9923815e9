/**
 * Runs examples/nextjs with `next dev` and `next start`, on the built package and a real PostgreSQL. Next.js is
 * installed outside the clone.
 */
import assert from 'node:assert/strict'
import { cpSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { Child } from '../../support/child.ts'
import { installProjectOnce } from '../../support/install-once.ts'
import { reservePort } from '../../support/ports.ts'
import { REPOSITORY, succeed } from '../../support/processes.ts'
import { runParts } from '../../support/run-parts.ts'
import { install, QUIET, SLOW_MS_MAX } from '../environments/tools.ts'
import { openShop } from './shop.ts'

const PACKAGES = [
  ...['next@16.5.3', 'react@19.3.1', 'react-dom@19.3.1', 'pg@8.23.1'],
  ...['typescript@5.9.3', '@types/react@19', '@types/node@26.6.6', '@types/pg@8.23.1'],
]
/** Next.js has no setting that turns off its check for a new version. */
const WITHOUT_FETCH = "globalThis.fetch = async () => { throw new Error('This test allows no requests') }"

const { values, positionals: wanted } = parseArgs({
  options: { tools: { type: 'string', default: join(tmpdir(), 'ottla-nextjs') }, packed: { type: 'string' } },
  allowPositionals: true,
})
const tools = await installProjectOnce(resolve(values.tools), ['--ignore-scripts', ...PACKAGES])
const next = join(tools, 'node_modules/next/dist/bin/next')
using project = mkdtempDisposableSync(join(tools, 'shop-'))
const cwd = project.path
const QUIET_NEXT = {
  ...QUIET,
  NEXT_IGNORE_INCORRECT_LOCKFILE: '1',
  NODE_OPTIONS: `--require ${join(cwd, 'without-fetch.cjs')}`,
}

async function createProject(): Promise<void> {
  const pack = async (): Promise<string> => {
    const { output } = await succeed('npm', ['pack', '--pack-destination', cwd], {
      cwd: REPOSITORY,
      timeoutMs: SLOW_MS_MAX,
    })
    return join(cwd, `${output}`.trim().split('\n').at(-1)!)
  }
  await install(cwd, [resolve(values.packed ?? (await pack()))])
  cpSync(`${REPOSITORY}examples/nextjs`, cwd, { recursive: true })
  const config = { turbopack: { root: tools }, outputFileTracingRoot: tools, experimental: { agentUpgrade: false } }
  writeFileSync(join(cwd, 'next.config.js'), `module.exports = ${JSON.stringify(config)}`)
  writeFileSync(join(cwd, 'without-fetch.cjs'), WITHOUT_FETCH)
}

/** Returns the variables that the manual sets for this script. */
function variablesOf(script: string): Record<string, string> {
  const line = new RegExp(`"${script}": "(.*) next ${script}"`).exec(
    readFileSync(`${REPOSITORY}docs/develop/recipes.md`, 'utf8'),
  )![1]!
  return Object.fromEntries(line.split(' ').map((pair) => pair.split('=')))
}

async function check(script: 'dev' | 'start'): Promise<string> {
  if (script === 'start')
    await succeed(process.execPath, [next, 'build'], { cwd, env: QUIET_NEXT, timeoutMs: SLOW_MS_MAX })
  await using shop = await openShop()
  const { admin, session } = shop
  await session.query('CREATE TABLE shipments (id text PRIMARY KEY, label text)')
  const port = await reservePort()
  const env = { ...QUIET_NEXT, ...shop.env, ...variablesOf(script) }
  await using stack = new AsyncDisposableStack()
  // SIGKILL would leave the server of `next dev` running.
  const server = stack.adopt(
    new Child([process.execPath, next, script, '--hostname', '127.0.0.1', '--port', `${port}`], { cwd, env }),
    async (child) => void (await child.stop()),
  )
  await server.untilPrinted(/Ready/)
  const post = async (body: string) => (await fetch(`http://127.0.0.1:${port}/orders`, { method: 'POST', body })).status
  const members = async () => (await admin.describeGroups(['shipping']))[0]!.members.map(({ memberId }) => memberId)
  let count = 0
  const order = async (): Promise<void> => {
    assert.equal(await post('Emma'), 202, server.printed)
    await shop.untilSelected('SELECT count(*) FROM shipments', ++count)
  }
  await order()
  assert.equal(await post('x'.repeat(2_000_000)), 413, "The route must recognize the error of the client's copy")
  assert.equal(await post('E\0'), 400)
  const before = await members()
  for (const word of script === 'dev' ? ['Send', 'Mail'] : []) {
    const path = join(cwd, 'lib/shipping.ts')
    writeFileSync(path, readFileSync(path, 'utf8').replace(/`\w+ /, `\`${word} `))
    await server.until('the edited handler', async () => {
      await order()
      return (await session.query('SELECT FROM shipments WHERE label = $1', [`${word} Emma`])).rowCount! > 0
    })
  }
  assert.deepEqual(await members(), [before[0]])

  await session.query('BEGIN; LOCK shipments')
  assert.equal(await post('Persuasion'), 202)
  await shop.untilBlocked()
  server.signal('SIGTERM')
  await server.untilPrinted(/Shutting down/)
  await session.query('COMMIT')
  assert.equal((await server.exited).exitCode, 0)
  const committed = (await admin.listGroupOffsets('shipping')).reduce((sum, { offset }) => sum + offset, 0)
  assert.deepEqual([await members(), committed], [[], count + 1])
  return `${committed} orders`
}

await createProject()
const parts = (['dev', 'start'] as const).map((name) => ({ name, run: () => check(name) }))
await runParts(parts, { wanted })
