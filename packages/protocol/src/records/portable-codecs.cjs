/**
 * Loads the JavaScript and WebAssembly codecs, which the package's build bundles. This file is CommonJS, because only `require` is both
 * synchronous and lazy, and visible to bundlers. It is not TypeScript, because Node would load its type stripper for it at every start,
 * which takes 16 MB. portable-blocks.ts adapts the codecs.
 */
module.exports = {
  lz4: () => require('lz4-wasm-nodejs'),
  snappy: () => require('snappyjs'),
}
