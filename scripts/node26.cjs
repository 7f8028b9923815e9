/**
 * `node scripts/node26.cjs ARGUMENT…` runs Node with this repository's environment, and needs no shell. npm scripts and `npx` have the Node
 * that npm install has downloaded first on their PATH, so this file only checks the version. scripts/node26 is for use outside npm.
 * This file is JavaScript, so that an old Node can run it and print what is missing.
 */
'use strict'

const { spawnSync } = require('node:child_process')
const { dirname, join } = require('node:path')

const ROOT = dirname(__dirname)

/** Runs Node to completion, and returns its exit code. */
function runNode26(args, { stdio = 'inherit' } = {}) {
  const { status, error } = spawnSync(process.execPath, args, { env: environment(), stdio })
  if (error !== undefined) throw error
  return status ?? 1
}

/** Replaces this process with Node, so that signals reach it directly. On Windows, which cannot do that, this process waits for Node. */
function execNode26(args) {
  if (process.platform !== 'win32') {
    const env = environment()
    process.execve(process.execPath, [process.execPath, ...args], env)
  }
  // The console sends these signals to the child too. Windows kills the child when this process exits, so this process must outlive it.
  for (const signal of ['SIGINT', 'SIGBREAK', 'SIGHUP']) process.on(signal, () => {})
  process.exit(runNode26(args))
}

function environment() {
  const major = Number.parseInt(process.versions.node, 10)
  if (major < 26) {
    console.error(`ottla: Node 26 or later is needed, this is ${major}; run npm install (with optional dependencies)`)
    process.exit(1)
  }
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
