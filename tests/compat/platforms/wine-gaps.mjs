/** Shows what Wine lacks, with nothing but Node. Every line says "works" on Linux, and should on Windows. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { lstatSync, mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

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
