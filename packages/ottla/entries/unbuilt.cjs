/**
 * Explains a missing build. For a git URL, Bun installs the sources, runs no script, and reports success. So package.json points to the
 * files in this folder, which are in the repository, and each of them loads its counterpart in dist/.
 */
'use strict'

const { existsSync } = require('node:fs')
const { join } = require('node:path')

/** Returns an error with the remedy if this is a copy of the sources without a build, and otherwise the given error. */
exports.explained = (error) => {
  const isUnbuilt = existsSync(join(__dirname, '../build.ts')) && !existsSync(join(__dirname, '../../../dist'))
  if (!isUnbuilt) return error
  return new Error(
    'Cannot load ottla: the package was not built, as happens when Bun installs a git URL. ' +
      'Run "npm install" and "npm pack" in a clone, and add the packed file to your project.',
  )
}
