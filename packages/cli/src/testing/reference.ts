/** The tables from which `npm run reference` writes its pages. Product code cannot import this file. */
export type { Command, Option } from 'commander'
export { buildProgram } from '../program.ts'
