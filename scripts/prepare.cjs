/**
 * The `prepare` and `prepack` scripts. Builds the package before it is packed. After npm install in a clone, it only prepares the command,
 * because Node runs the TypeScript files.
 */
'use strict'

const { rmSync, writeFileSync } = require('node:fs')
const { basename, dirname, join } = require('node:path')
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

// For a git URL, Bun runs this script in the installed package, without having installed what the build needs.
if (basename(dirname(ROOT)) === 'node_modules') {
  console.error(
    'ottla: Cannot build without the development dependencies, which Bun does not install for a git URL.\n' +
      'Run "npm install" and "npm pack" in a clone, and add the packed file to your project.',
  )
  process.exit(1)
}
const { npm_command, npm_lifecycle_event, npm_package_resolved, OTTLA_PACK_AS_BUILT } = process.env
// A test packs the build that other tests are using. npm 10 would run `prepare` even with --ignore-scripts.
if (OTTLA_PACK_AS_BUILT === 'true') process.exit(0)
// For a git URL, npm runs only `prepare`, and sets npm_package_resolved when it packs; pnpm runs only `prepack`. `npm pack` runs both.
const isPrepack = npm_lifecycle_event === 'prepack'
if (isPrepack && ['pack', 'publish'].includes(npm_command)) process.exit(0)
if (isPrepack || npm_package_resolved) execNode26([join(ROOT, 'packages/ottla/build.ts')])
else {
  if (process.platform === 'win32') linkWindowsCommand()
  // Fill Node's compile cache, so that the first start is as fast as later ones. A failure here does not fail the install.
  if (Number.parseInt(process.versions.node, 10) >= 26)
    runNode26([join(ROOT, 'packages/server/src/main.ts'), '--warm'], { stdio: 'ignore' })
}
