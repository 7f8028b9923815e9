#!/usr/bin/env node
// The installed command. It is CommonJS with old syntax, so that an old version of Node can run it and print what is missing. It sets
// UV_THREADPOOL_SIZE before other code runs, because libuv reads it only once (ARCHITECTURE.md, decision 3).
'use strict'

const OLDEST = [26, 9]

function main() {
  const [major, minor] = process.versions.node.split('.').map(Number)
  if (major < OLDEST[0] || (major === OLDEST[0] && minor < OLDEST[1])) {
    const running = process.versions.node
    process.stderr.write(
      `ottla: Node ${OLDEST.join('.')} or later is needed, this is ${running}: install a newer one\n`,
    )
    process.exit(1)
  }
  if (process.env.UV_THREADPOOL_SIZE === undefined) process.env.UV_THREADPOOL_SIZE = '16'
  hideExperimentalWarnings()
  // The compile cache is in node_modules/.cache, like those of other tools. If it is not writable, Node uses none.
  const cache = process.env.NODE_COMPILE_CACHE || require('node:path').join(__dirname, '../../.cache/ottla')
  require('node:module').enableCompileCache(cache)
  // Child processes, such as the brokers of `ottla start --brokers`, inherit this variable.
  process.env.NODE_COMPILE_CACHE = cache
  if (process.argv[2] === 'help' && process.argv[3] === 'start') process.argv.splice(2, 2, 'start', '--help')
  const isStart = process.argv[2] === 'start'
  if (isStart) process.argv.splice(2, 1)
  const startsBroker = isStart && !process.argv.some((argument) => /^(--help|-h|--version|-V)$/.test(argument))
  if (startsBroker && !process.env.NODE_DISABLE_COMPILE_CACHE)
    require('./code-cache.cjs').useCodeCache(__dirname, cache)
  require(isStart ? './start.cjs' : './cli.cjs')
}

/** Node prints at each start that `node:ffi` is experimental. */
function hideExperimentalWarnings() {
  const { emitWarning } = process
  process.emitWarning = (warning, ...more) => {
    if (more[0] !== 'ExperimentalWarning') emitWarning.call(process, warning, ...more)
  }
}

main()
