/**
 * `node scripts/node26.cjs ARGUMENT…` runs Node 26 with this repository's environment, and needs no shell. scripts/node26 is for use
 * outside npm. This file is JavaScript, so that an old Node can run it.
 */
'use strict'

const { spawn, spawnSync } = require('node:child_process')
const { existsSync } = require('node:fs')
const { delimiter, dirname, join } = require('node:path')

const ROOT = dirname(__dirname)
const PARENT_CHECK_MS = 200

/** Runs Node to completion, and returns its exit code. */
function runNode26(args, { stdio = 'inherit' } = {}) {
  const node = findNode26()
  const { status, error } = spawnSync(node, args, { env: environment(node), stdio })
  if (error !== undefined) throw error
  return status ?? 1
}

/**
 * Replaces this process with Node, so that signals reach it directly. On Windows and before Node 22.15, which cannot do that, this process
 * waits for Node.
 */
function execNode26(args) {
  const node = findNode26()
  const env = environment(node)
  const isWindows = process.platform === 'win32'
  if (!isWindows) process.execve?.(node, [node, ...args], env)
  const child = spawn(node, args, { env, stdio: 'inherit' })
  // The console of Windows sends signals to the child too. Windows kills the child when this process exits, so this process must outlive it.
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGBREAK', 'SIGHUP'])
    process.on(signal, () => isWindows || child.kill(signal))
  child.on('exit', (code) => process.exit(code ?? 1))
  // The child stops when its parent exits (npm-exit.ts), so this process must follow npm's shell.
  const parent = process.ppid
  setInterval(() => process.ppid === parent || process.exit(1), PARENT_CHECK_MS)
}

/**
 * In an npm script, this process usually is the Node that npm install has downloaded. But npm 10 deletes the link to it, together with the
 * packages for the other platforms.
 */
function findNode26() {
  const major = Number.parseInt(process.versions.node, 10)
  if (major >= 26) return process.execPath
  const packages = Object.keys(require('../packages/cli/package.json').optionalDependencies)
  const file = process.platform === 'win32' ? 'node.exe' : 'node'
  const downloaded = packages
    .map((name) => join(ROOT, 'node_modules', name, 'bin', file))
    .find((path) => existsSync(path))
  if (downloaded !== undefined && !existsSync('/etc/alpine-release')) return downloaded
  console.error(`ottla: Node 26 or later is needed, this is ${major}; run npm install (with optional dependencies)`)
  process.exit(1)
}

function environment(node) {
  return {
    // libuv reads the size of its thread pool only once. Fsyncs and reads of old records share the pool (ARCHITECTURE.md, decision 3).
    UV_THREADPOOL_SIZE: '16',
    NODE_COMPILE_CACHE: join(ROOT, 'node_modules/.cache/ottla'),
    ...process.env,
    ...(node !== process.execPath && { PATH: dirname(node) + delimiter + process.env.PATH }),
    NODE_COMPILE_CACHE_PORTABLE: '1',
  }
}

module.exports = { ROOT, execNode26, runNode26 }
if (require.main === module) execNode26(process.argv.slice(2))
