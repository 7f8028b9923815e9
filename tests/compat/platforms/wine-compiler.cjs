/**
 * A preloaded workaround. On Windows, TypeScript's API talks to the compiler through a named pipe, and under Wine 8 the compiler never
 * responds there (wine-gaps.mjs). So this file also runs as a relay, which serves the pipe and uses the compiler's standard streams.
 */
'use strict'

const childProcess = require('node:child_process')
const { syncBuiltinESMExports } = require('node:module')
const { createServer } = require('node:net')

const { spawn } = childProcess

if (process.argv[1] === __filename) {
  const [compiler, ...args] = process.argv.slice(2)
  const child = spawn(compiler, args.slice(0, -2)).on('exit', () => process.exit())
  createServer((socket) => {
    socket.on('error', () => process.exit()).pipe(child.stdin)
    child.stdout.pipe(socket)
  }).listen(args.at(-1))
} else {
  childProcess.spawn = (command, args, options) =>
    args?.at?.(-2) === '--pipe'
      ? spawn(process.execPath, [__filename, command, ...args], options)
      : spawn(command, args, options)
  syncBuiltinESMExports()
}
