/**
 * Bundles the adapter and Ottla's client into dist/index.cjs. npm runs this script before it packs. The codecs remain dependencies, so the
 * bundle holds only this repository's code. It is one CommonJS file without `import()`, which Jest could not load by default.
 */
import { copyFileSync } from 'node:fs'
import { join } from 'node:path'
import { build } from 'tsdown'

const HERE = import.meta.dirname

await build({
  config: false,
  cwd: HERE,
  entry: { index: 'src/adapter/index.ts' },
  format: 'cjs',
  platform: 'node',
  target: 'node22.16',
  fixedExtension: true,
  dts: false,
  report: false,
  logLevel: 'warn',
  suppressWarnings: /ESM format|PLUGIN_TIMINGS/,
  deps: { onlyBundle: [] },
  // Ottla's modules have no effects when they load, so those that the adapter does not use are left out.
  treeshake: { moduleSideEffects: false },
  outputOptions: { comments: false, charset: 'ascii', codeSplitting: false, dynamicImportInCjs: false },
})
copyFileSync(join(HERE, '../../LICENSE'), join(HERE, 'dist/LICENSE'))
