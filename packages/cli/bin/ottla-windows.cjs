/** The clone's command on Windows, where `./ottla` has no shell to run it. scripts/prepare.cjs links it. */
'use strict'

const { join } = require('node:path')
const { ROOT, execNode26 } = require('../../../scripts/node26.cjs')

const args = process.argv.slice(2)
if (args[0] === 'help' && args[1] === 'start') args.splice(0, 2, 'start', '--help')
if (args[0] === 'start') execNode26([join(ROOT, 'packages/server/src/main.ts'), ...args.slice(1)])
else execNode26([join(ROOT, 'packages/cli/src/main.ts'), ...args])
