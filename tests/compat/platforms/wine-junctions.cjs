/**
 * A preloaded stand-in for junctions, which Wine 8 lacks. npm gets a copy of each workspace, which clone.ts then replaces by a Unix link.
 * Wine follows such a link, but reports it as a directory, so modules are resolved to their real paths here.
 */
'use strict'

const fs = require('node:fs')
const { registerHooks } = require('node:module')
const { dirname, resolve } = require('node:path')
const { fileURLToPath, pathToFileURL } = require('node:url')

if (process.argv[1]?.endsWith('npm-cli.js')) {
  const filter = (path) => !/\\(src|compat|chaos|e2e|node_modules)$/.test(path)
  fs.promises.symlink = async (target, path) =>
    fs.cpSync(resolve(dirname(path), target), path, { recursive: true, filter })
} else {
  registerHooks({
    resolve(specifier, context, next) {
      const found = next(specifier, context)
      if (!found.url.includes('/node_modules/@ottla/')) return found
      return { ...found, url: pathToFileURL(fs.realpathSync.native(fileURLToPath(found.url))).href }
    },
  })
}
