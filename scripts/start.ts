/**
 * `npm start -- ARGUMENTS`: runs `ottla start ARGUMENTS` from the sources. The broker shuts down when npm is
 * terminated.
 */
import { terminateWithNpm } from './npm-exit.ts'

terminateWithNpm()
// tidy-ignore layers: A program's entry module runs when it is loaded, so its package does not export it.
await import('../packages/server/src/main.ts')
