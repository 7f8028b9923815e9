/**
 * Exports the tables from which `npm run reference` generates the reference pages. Product code cannot import this
 * file.
 */
export type { Command, Option } from 'commander'
export { buildProgram } from '../program/program.ts'
