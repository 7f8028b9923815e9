/**
 * `node scripts/node26.cjs ARGUMENT…` runs Node 26 with this repository's environment, and needs no shell. scripts/node26 is for use
 * outside npm. This file is JavaScript, so that an old Node can say what is missing.
 */
'use strict'

const { spawn, spawnSync } = require('node:child_process')
const { dirname, join } = require('node:path')

const ROOT = dirname(__dirname)
const PARENT_CHECK_MS = 200

/** Runs Node to completion, and returns its exit code. */
function runNode26(args, { stdio = 'inherit' } = {}) {
  const { status, error } = spawnSync(node26(), args, { env: environment(), stdio })
  if (error !== undefined) throw error
  return status ?? 1
}

/** Replaces this process with Node, so that signals reach it directly. On Windows, which cannot do that, this process waits for Node. */
function execNode26(args) {
  const node = node26()
  const env = environment()
  if (process.platform !== 'win32') process.execve(node, [node, ...args], env)
  const child = spawn(node, args, { env, stdio: 'inherit' })
  // The console of Windows sends signals to the child too. Windows kills the child when this process exits, so this process must outlive it.
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGBREAK', 'SIGHUP']) process.on(signal, () => {})
  child.on('exit', (code) => process.exit(code ?? 1))
  // The child stops when its parent exits (npm-exit.ts), so this process must follow npm's shell.
  const parent = process.ppid
  setInterval(() => process.ppid === parent || process.exit(1), PARENT_CHECK_MS)
}

/** In an npm script, this process is the Node that npm install has downloaded, if there is one for this platform. */
function node26() {
  if (Number.parseInt(process.versions.node, 10) >= 26) return process.execPath
  console.error(`ottla: Node 26 or later is needed, this is ${process.versions.node}: install a newer one`)
  process.exit(1)
}

function environment() {
  return {
    // libuv reads the size of its thread pool only once. Fsyncs and reads of old records share the pool (ARCHITECTURE.md, decision 3).
    UV_THREADPOOL_SIZE: '16',
    NODE_COMPILE_CACHE: join(ROOT, 'node_modules/.cache/ottla'),
    ...process.env,
    NODE_COMPILE_CACHE_PORTABLE: '1',
  }
}

module.exports = { ROOT, execNode26, runNode26 }
if (require.main === module) execNode26(process.argv.slice(2))
