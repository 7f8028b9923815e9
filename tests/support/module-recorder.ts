/**
 * Records the modules that a process loads, for tests: `node --import=URL?to=FILE`, where URL is that of this file.
 * When the process exits, FILE contains the URLs of all loaded modules, and the names of Node's built-in modules, as
 * JSON (loaded-modules.ts).
 */
import { registerHooks } from 'node:module'

const urls: string[] = []
registerHooks({
  load(url, context, next) {
    urls.push(url)
    return next(url, context)
  },
})
process.on('exit', () => {
  const { moduleLoadList } = process as unknown as { moduleLoadList: string[] }
  const parts = moduleLoadList.filter((name) => name.startsWith('NativeModule ')).map((name) => name.split(' ')[1])
  // An import of `node:fs` would load built-in modules that the process does not otherwise load.
  const fs = process.getBuiltinModule('node:fs')
  fs.writeFileSync(new URL(import.meta.url).searchParams.get('to')!, JSON.stringify({ urls, parts }))
})
