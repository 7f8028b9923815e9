/**
 * npm runs this script after npm install in a clone, and before it packs the package. It sets npm_package_resolved only when it packs.
 * A clone needs no build, because Node runs the TypeScript files.
 */
'use strict'

const { rmSync, writeFileSync } = require('node:fs')
const { join } = require('node:path')
const { ROOT, execNode26, runNode26 } = require('./node26.cjs')

/**
 * The clone's command is a shell script, which replaces itself with Node 26 whatever the machine's own Node is. The wrappers that npm
 * writes for it on Windows need `/bin/sh`, so they are replaced. PowerShell runs the `.cmd` file if there is no `.ps1` file.
 */
function linkWindowsCommand() {
  const command = join(ROOT, 'node_modules/.bin/ottla')
  rmSync(`${command}.ps1`, { force: true })
  writeFileSync(`${command}.cmd`, '@node "%~dp0..\\..\\packages\\cli\\bin\\ottla-windows.cjs" %*\r\n')
}

if (process.env.npm_package_resolved) execNode26([join(ROOT, 'packages/ottla/build.ts')])
if (process.platform === 'win32') linkWindowsCommand()
// Fill Node's compile cache, so that the first start is as fast as later ones. A failure here does not fail the install.
if (Number.parseInt(process.versions.node, 10) >= 26)
  runNode26([join(ROOT, 'packages/server/src/main.ts'), '--warm'], { stdio: 'ignore' })
