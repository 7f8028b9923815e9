/**
 * The tables from which `npm run reference` generates the reference documentation. Product code cannot import this
 * file.
 */
export { reasonRejected } from '../unsupported.ts'
export { expected } from '../values.ts'
