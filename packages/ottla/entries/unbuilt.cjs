/**
 * Explains why the build cannot be loaded. For a git URL, Bun installs the sources, runs no script, and reports success. So package.json
 * points to the files in this folder, which are in the repository, and each of them loads its counterpart in dist/.
 */
'use strict'

/** Returns an error with the remedy if Node is too old or this is a copy of the sources without a build, and otherwise the given error. */
exports.explained = (error) => {
  if (!process.getBuiltinModule || !globalThis.AsyncDisposableStack)
    return new Error(`Ottla needs Node 26.9 or later, but this is Node ${process.versions.node}`, { cause: error })
  const { existsSync } = process.getBuiltinModule('node:fs')
  const { join } = process.getBuiltinModule('node:path')
  // An ES module bundle has no `__dirname`.
  const has = (path) => typeof __dirname === 'string' && existsSync(join(__dirname, path))
  const isUnbuilt = has('../build.ts') && !has('../../../dist')
  if (!isUnbuilt) return error
  return new Error(
    'Cannot load ottla: the package was not built, as happens when Bun installs a git URL. ' +
      'Run "npm install" and "npm pack" in a clone, and add the packed file to your project.',
  )
}
