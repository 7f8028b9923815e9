/**
 * Shows what Wine lacks, with programs that do not use Ottla. Every line says "works" on Linux, and should on Windows. The current directory
 * must have TypeScript installed.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { lstatSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

const COMPILER_MS_MAX = 30_000

const directory = mkdtempSync(join(tmpdir(), 'gaps-'))
const PROBES = {
  'a junction, as npm makes for a workspace'() {
    mkdirSync(join(directory, 'target'))
    symlinkSync(join(directory, 'target'), join(directory, 'link'), 'junction')
    assert.ok(lstatSync(join(directory, 'link')).isSymbolicLink())
  },
  async 'fetch from a local server'() {
    const server = createServer((_, response) => response.end()).listen(0, '127.0.0.1')
    await once(server, 'listening')
    await fetch(`http://127.0.0.1:${server.address().port}`)
  },
  'a response of the TypeScript compiler to its API, on a named pipe'() {
    const config = join(directory, 'tsconfig.json')
    writeFileSync(config, '{}')
    const program = `const { API } = await import('typescript/sync')
      new API({}).updateSnapshot({ openProjects: [process.argv[1]] })`
    const args = ['--input-type=module', '--eval', program, config]
    execFileSync(process.execPath, args, { stdio: 'ignore', timeout: COMPILER_MS_MAX })
  },
}

for (const [name, probe] of Object.entries(PROBES)) {
  try {
    await probe()
    console.log(`works ${name}`)
  } catch (error) {
    console.log(`lacks ${name}: ${(error.cause ?? error).code}`)
  }
}
rmSync(directory, { recursive: true })
process.exit()
